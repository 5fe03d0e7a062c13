# Development tasks. Run `make` without a target to list them.

.DEFAULT_GOAL := help
SHELL := /bin/bash
# The recipes run programs from ./target, which would be stale if Cargo built elsewhere.
unexport CARGO_TARGET_DIR
# Link the C library statically so that the binary runs in an empty image. Remove local source paths from the binary.
host := $(shell rustc -vV 2>/dev/null | sed -n 's/^host: //p')
cargo_home := $(or $(CARGO_HOME),$(HOME)/.cargo)
static := RUSTFLAGS="-C target-feature=+crt-static --remap-path-prefix=$(cargo_home)=/cargo --remap-path-prefix=$(CURDIR)=/src" cargo
program := rustc --locked --package kubesup --target $(host) --bin kubesup
# Shrink the relocation table to a tenth of its size. This requires a linker and a C library from 2022 or later.
linked := -- -C link-arg=-Wl,-z,pack-relative-relocs
# Rust detects this function at run time. Without it, Rust forks the whole process for each hook.
linked += -C link-arg=-Wl,--undefined=posix_spawn_file_actions_addchdir_np
# Merge identical functions on the target where Rust links with LLD.
ifeq ($(host),x86_64-unknown-linux-gnu)
linked += -C link-arg=-Wl,--icf=all
endif
# Stops a target before it builds anything, if a prerequisite is missing.
require = tests/tools/require.sh "$(MAKECMDGOALS)"
# Installs tools before the tests start, so that a failure gets one message.
install := tests/tools/install.py >/dev/null
control_plane := etcd kube-apiserver kube-controller-manager kubectl
node := tests/node/run.sh target/$(host)/node
# Follows a command on the node, prints its summary line, and keeps its exit status. The argument lists the other tiers.
summary = status=$$?; [ $$status = 0 ] && result=ok || result=FAILED; echo "make $@: $$result after $$SECONDS s. Not run: $(1)."; exit $$status
other_tiers := make test, make test-system, make soak
rest_of_node := $(other_tiers), the rest of make test-node

.PHONY: help demo demo-cluster node-programs build demo-program manual-program image release docs test test-system test-versions test-node test-node-short test-node-rollout compare compare-short compare-node compare-node-short compare-failover compare-failover-short soak attack fuzz lint lint-macos lint-release audit format bench fleet

help: ## List the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "make %-22s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

demo: ## Run the demo locally, without a cluster
	cargo run --locked -- run -f examples/demo

demo-cluster: ## Run three supervisors with a real API server and a simulated kubelet, until Ctrl-C
	@$(require) utilities
	@$(install) $(control_plane)
	cargo build --locked
	@KUBESUP=target/debug/kubesup exec tests/compare/demo.py

build: ## Build the static binary: target/<host>/release/kubesup
	$(static) $(program) --release $(linked)

demo-program: ## Build the static demo program: target/<host>/release/examples/demo
	@# The demo needs only the standard library. Cargo would build all dev-dependencies first, so call rustc directly.
	mkdir -p target/$(host)/release/examples
	rustc --edition 2024 --target $(host) -C opt-level=s -C strip=symbols -C target-feature=+crt-static --remap-path-prefix=$(CURDIR)=/src \
	  -o target/$(host)/release/examples/demo examples/demo/demo.rs

manual-program: ## Build the generator of completions and man pages: target/<host>/release/examples/manual
	@# The generator is not released, so reuse the debug build of the tests.
	cargo build --locked --workspace --example manual
	install -D target/debug/examples/manual target/$(host)/release/examples/manual

node-programs: ## Build the programs for the test node, without link-time optimization: target/<host>/node
	@$(require) utilities root debian go
	@$(MAKE) --no-print-directory demo-program manual-program
	$(static) $(program) --profile node $(linked)
	install -D -t target/$(host)/node/examples target/$(host)/release/examples/{demo,manual}

image: build demo-program ## Build the kubesup and demo OCI archives and the SBOM in target/image, without a container daemon
	release/images.sh target/$(host)/release target/image
	release/cyclonedx.sh >target/image/kubesup.cdx.json.part
	mv target/image/kubesup.cdx.json.part target/image/kubesup.cdx.json

release: ## Write all files of a release to target/artifacts: [REGISTRY=HOST] [REPOSITORY=kubesup] [SOURCE_URL=URL]
	@# The binary and the man pages name the default image. A change of the variable causes a rebuild, so set it only if needed.
	$(if $(REGISTRY)$(REPOSITORY),. release/common.sh && KUBESUP_RELEASE_IMAGE="$$image") $(MAKE) --no-print-directory build manual-program
	rm -rf target/artifacts
	release/make.sh target/$(host)/release target/artifacts

docs: ## Build the documentation site in target/book, and check its links
	release/book.sh target/book

test: ## Run the unit tests, and the black-box tests with a real API server
	@$(require) utilities
	@$(install) $(control_plane) helm schemathesis
	@tests/run.py $@

test-system: ## Run the tests that need root, a browser or Debian's programs
	@$(require) utilities root debian go npm
	@$(install) $(control_plane) helm
	@{ tests/tools/programs.sh && tests/tools/browser.sh && tests/tools/monitoring/operator.sh; } >/dev/null
	@tests/run.py $@

test-versions: ## Repeat make test and make test-system with the newest supported Kubernetes, which is compiled
	@$(require) utilities root debian go npm
	TEST_KUBERNETES=newest $(MAKE) --no-print-directory -j1 test test-system

test-node: export TEST_KUBERNETES ?= newest
test-node: node-programs ## Run the tests on a real node with the newest supported Kubernetes (needs root and Go; installs missing packages with apt-get)
	@$(node); $(call summary,$(other_tiers))

test-node-short: node-programs ## Run the commands of the README and the guides, and the tests of the resolver and Habitat packages on a real node with prebuilt Kubernetes, as CI does
	@tests/node/resolver.sh target/$(host)/node/kubesup && $(node) tests/node/readme.sh && $(node) tests/node/habitat.sh; $(call summary,$(rest_of_node))

test-node-rollout: node-programs ## Run ten rolling updates under load on a real node, to verify a change to draining
	@ROLLOUT_ALONE=1 $(node) tests/node/rollout.sh 10; $(call summary,$(rest_of_node))

compare: build ## Compare canary rollouts with plain rolling updates under the real controllers: [SCENARIOS=good-edit] [JOBS=8]
	@$(require)
	KUBESUP=target/$(host)/release/kubesup tests/compare/compare.py $(if $(JOBS),--jobs $(JOBS)) $(SCENARIOS)

compare-short: ## Run four scenarios of the comparison with the debug binary, as CI does
	@$(require)
	@# Reuse the build of `make test`. `cargo build` would select other features and rebuild the dependencies.
	cargo test --locked --workspace --no-run
	KUBESUP=target/debug/kubesup tests/compare/compare.py good-edit unhealthy-edit env-secret-with-edit signal-refused-edit

compare-node: node-programs ## Compare kubesup with a checksum, a reload sidecar and plain kustomize, and binds with Service addresses, on a real node: [SCENARIOS="typo:sidecar bind-*"] [JOBS=10] [KEEP=yes]
	$(node) tests/node/compare/compare.py $(if $(JOBS),--jobs $(JOBS)) $(if $(KEEP),--keep) $(SCENARIOS)

compare-node-short: node-programs ## Run a subset of that comparison, as CI does
	$(node) tests/node/compare/compare.py --short

compare-failover: node-programs ## Compare the Redis example with Redis Sentinel on three real nodes: [SCENARIOS="hang power-loss"] [JOBS=6]
	$(node) tests/node/compare/failover.py $(if $(JOBS),--jobs $(JOBS)) $(SCENARIOS)

compare-failover-short: node-programs ## Run four scenarios of that comparison, as CI does
	$(node) tests/node/compare/failover.py hang api-partition lost-volume power-loss

soak: ## Run the soak tests: ten-minute runs, hundreds of rounds and larger models
	@$(require) utilities root debian go npm
	@$(install) $(control_plane)
	TEST_SOAK=1 cargo test --locked --workspace --profile bench --no-fail-fast -- --include-ignored

attack: tests := cargo test --locked --workspace --test capabilities -- --include-ignored attack::
attack: build ## Send floods and hostile input to a release binary over loopback, for a minute each (`make test` runs a short version)
	@$(require)
	@$(install) $(control_plane)
	@list=$$($(tests) --list) || exit; grep -q ': test$$' <<<"$$list" || { echo "cannot run make $@: no test matches; correct the filter in the Makefile" >&2; exit 1; }
	KUBESUP_ATTACK=1 KUBESUP_BINARY="$(CURDIR)/target/$(host)/release/kubesup" $(tests) --test-threads=1

fuzz: ## Fuzz the properties in tests/fuzz with cargo-fuzz: [TARGET=templates] [SECONDS=600] for each target
	tests/fuzz/run.sh $(or $(SECONDS),600) $(TARGET)

lint: ## Check the formatting and lints of the Rust, Python and shell code, treating warnings as errors
	tests/tools/lint.sh
	cargo fmt --all --check
	cargo clippy --locked --workspace --all-targets -- -D warnings

lint-macos: ## Type-check the command for macOS, with the standard library from conda-forge
	@# Nothing is linked, so skip the C code of ring, which needs Apple's SDK.
	rustc="$$(tests/tools/install.py rustc@macos)" && RUSTC="$$rustc" CC_aarch64_apple_darwin=true AR_aarch64_apple_darwin=true \
	  cargo check --locked --package kubesup --target aarch64-apple-darwin --target-dir target/macos

lint-release: ## Check the workflows, and the licenses, sources and duplicates of the dependencies
	actionlint="$$(tests/tools/install.py actionlint)" && "$$actionlint" .github/workflows/*.yaml
	deny="$$(tests/tools/install.py cargo-deny)" && "$$deny" --locked check licenses bans sources

audit: ## Check the dependencies for security advisories (downloads the RustSec database)
	deny="$$(tests/tools/install.py cargo-deny)" && "$$deny" --locked check advisories

format: ## Format the Rust and Python code
	cargo fmt --all
	tests/tools/lint.sh --format

bench: build ## Run the benchmarks and print the table for tests/benches/README.md: [PART=start] [COMPARE=another/kubesup]
	@$(require)
	@$(install) $(control_plane)
	inits="$$(tests/tools/programs.sh tini dumb-init)" && export PATH="$$inits:$$PATH" && \
	KUBESUP_BINARY="$(CURDIR)/target/$(host)/release/kubesup" KUBESUP_COMPARE="$(COMPARE)" cargo bench --locked --bench budgets -- $(PART)

fleet: build ## Run many supervisors against one API server and print the table for tests/benches/README.md: [N=1000] [PART=edit]
	@# Use the default GOGC, as in a real cluster, instead of the higher value for tests.
	@$(require)
	@$(install) $(control_plane)
	GOGC=100 KUBESUP_BINARY="$(CURDIR)/target/$(host)/release/kubesup" cargo bench --locked --profile dev --bench fleet -- $(or $(N),1000) $(PART)

# Development tasks. Run `make` without a target to list them.

.DEFAULT_GOAL := help
SHELL := /bin/bash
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
# Stops a target whose tests need root, before it builds anything.
require_root = [ "$$(id -u)" = 0 ] || { echo "cannot run make $@: its tests need root; run it as root, or run cargo test for the tests that do not" >&2; exit 1; }

.PHONY: help demo demo-cluster build dist demo-program manual-program image release docs test test-versions test-node test-node-short test-node-rollout compare compare-short recording soak attack fuzz lint lint-release audit format bench fleet growth guard

help: ## List the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "make %-18s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

demo: ## Run the demo locally, without a cluster
	cargo run --locked -- run -f examples/demo

demo-cluster: ## Run the README's example under load on a local node, until Ctrl-C (needs root; installs missing packages with apt-get)
	@[ "$$(id -u)" = 0 ] || { echo "cannot run make $@: the node needs root; run it as root, or run make demo" >&2; exit 1; }
	@tests/tools/kubernetes/toolchain.sh
	@$(MAKE) --no-print-directory build demo-program manual-program
	tests/node/run.sh target/$(host)/release tests/node/demo-cluster.sh

build: ## Build the static binary: target/<host>/release/kubesup
	$(static) $(program) --release $(linked)

dist: ## Build a smaller but slower static binary: target/<host>/dist/kubesup
	$(static) $(program) --profile dist $(linked)

demo-program: ## Build the static demo program: target/<host>/release/examples/demo
	@# The demo needs only the standard library. Cargo would build all dev-dependencies first, so call rustc directly.
	mkdir -p target/$(host)/release/examples
	rustc --edition 2024 --target $(host) -C opt-level=s -C strip=symbols -C target-feature=+crt-static --remap-path-prefix=$(CURDIR)=/src \
	  -o target/$(host)/release/examples/demo examples/demo/demo.rs

manual-program: ## Build the generator of completions and man pages: target/<host>/release/examples/manual
	@# The generator is not released, so reuse the debug build of the tests.
	cargo build --locked --example manual
	install -D target/debug/examples/manual target/$(host)/release/examples/manual

image: build demo-program ## Build the kubesup and demo OCI archives and the SBOM in target/image, without a container daemon
	image/make.sh target/$(host)/release target/image
	image/cyclonedx.sh >target/image/kubesup.cdx.json.part
	mv target/image/kubesup.cdx.json.part target/image/kubesup.cdx.json

release: build manual-program ## Write all files of a release to target/artifacts: [REGISTRY=HOST] [REPOSITORY=kubesup] [SOURCE_URL=URL]
	rm -rf target/artifacts
	release/make.sh target/$(host)/release target/artifacts

docs: ## Build the documentation site in target/book, and check its links
	release/book.sh target/book

test: ## Run all tests except the soak tests (needs root; builds the Kubernetes control plane once and caches it outside the checkout)
	@$(require_root)
	@tests/tools/kubernetes/toolchain.sh
	@# Prepare the tools first so that they do not compete with the tests for CPU. If a tool is unavailable, the tests that need it report the error.
	-@tests/tools/programs.sh >/dev/null && tests/tools/browser.sh >/dev/null && tests/tools/blackbox/exporter.sh >/dev/null && tests/tools/monitoring/operator.sh >/dev/null && tests/tools/openapi/schemathesis.sh >/dev/null
	KUBESUP_TEST_ASSETS="$$(tests/tools/kubernetes/build.sh)" && export KUBESUP_TEST_ASSETS && \
	KUBECTL="$$(tests/tools/kubernetes/kubectl.sh)" && export KUBECTL && HELM="$$(tests/tools/kubernetes/helm.sh)" && export HELM && \
	PROMTOOL="$$(tests/tools/monitoring/promtool.sh)" && export PROMTOOL && tests/run.sh

test-versions: ## Run the API server tests with the oldest and the newest supported Kubernetes version
	@$(require_root)
	@tests/tools/kubernetes/toolchain.sh
	unset KUBEBUILDER_ASSETS && KUBECTL="$$(tests/tools/kubernetes/kubectl.sh)" && export KUBECTL && HELM="$$(tests/tools/kubernetes/helm.sh)" && export HELM && for version in 1.34 ""; do \
	  KUBESUP_TEST_ASSETS="$$(KUBESUP_TEST_KUBERNETES=$$version tests/tools/kubernetes/build.sh)" && export KUBESUP_TEST_ASSETS && \
	  "$$KUBESUP_TEST_ASSETS/kube-apiserver" --version && cargo test --locked --workspace --test library --test capabilities -- --include-ignored --skip soak_ || exit 1; \
	done

test-node: build demo-program manual-program ## Run the tests on a real node with containerd, kubelet and kube-proxy (needs root; installs missing packages with apt-get)
	@tests/tools/kubernetes/toolchain.sh
	tests/node/run.sh target/$(host)/release

test-node-short: build demo-program manual-program ## Run the README's example and the labeled charts on a real node, as CI does
	@tests/tools/kubernetes/toolchain.sh
	tests/node/run.sh target/$(host)/release tests/node/readme.sh
	tests/node/run.sh target/$(host)/release tests/node/injection.sh

test-node-rollout: build demo-program manual-program ## Run ten rolling updates under load on a real node, to verify a change to draining
	@tests/tools/kubernetes/toolchain.sh
	ROLLOUT_ALONE=1 tests/node/run.sh target/$(host)/release tests/node/rollout.sh 10

compare: build ## Compare canary rollouts with plain rolling updates under the real controllers: [SCENARIOS=good-edit] [JOBS=8]
	@tests/tools/kubernetes/toolchain.sh
	KUBESUP=target/$(host)/release/kubesup tests/compare/compare.py $(if $(JOBS),--jobs $(JOBS)) $(SCENARIOS)

compare-short: ## Run four scenarios of the comparison with the debug binary, as CI does
	@tests/tools/kubernetes/toolchain.sh
	@# Reuse the build of `make test`. `cargo build` would select other features and rebuild the dependencies.
	cargo test --locked --workspace --no-run
	KUBESUP=target/debug/kubesup tests/compare/compare.py good-edit unhealthy-edit env-secret-with-edit signal-refused-edit

recording: build demo-program manual-program ## Record the README's terminal session on a real node (needs root)
	@tests/tools/kubernetes/toolchain.sh
	tests/node/run.sh target/$(host)/release tests/node/record.sh $(CURDIR)/docs/images/canary.svg

soak: ## Run the soak tests: ten-minute runs, hundreds of rounds and larger models
	@$(require_root)
	@tests/tools/kubernetes/toolchain.sh
	KUBESUP_TEST_ASSETS="$$(tests/tools/kubernetes/build.sh)" && export KUBESUP_TEST_ASSETS && \
	KUBESUP_SOAK=1 cargo test --locked --workspace --profile bench -- --include-ignored

attack: build ## Send floods and hostile input to a release binary over loopback, for a minute each (`make test` runs a short version)
	@tests/tools/kubernetes/toolchain.sh
	KUBESUP_TEST_ASSETS="$$(tests/tools/kubernetes/build.sh)" && export KUBESUP_TEST_ASSETS && \
	KUBESUP_ATTACK=1 KUBESUP_BINARY="$(CURDIR)/target/$(host)/release/kubesup" cargo test --locked --workspace --test capabilities -- --include-ignored attack:: --test-threads=1

fuzz: ## Fuzz the properties in tests/fuzz with cargo-fuzz: [TARGET=templates] [SECONDS=600] for each target
	tests/fuzz/run.sh $(or $(SECONDS),600) $(TARGET)

lint: ## Check formatting and lints, treating warnings as errors
	cargo fmt --all --check
	cargo clippy --locked --workspace --all-targets --features kubesup/guard -- -D warnings

lint-release: ## Check the workflows, and the licenses, sources and duplicates of the dependencies
	actionlint="$$(tests/tools/tool.sh actionlint)" && "$$actionlint" .github/workflows/*.yaml
	deny="$$(tests/tools/tool.sh cargo-deny)" && "$$deny" --locked check licenses bans sources

audit: ## Check the dependencies for security advisories (downloads the RustSec database)
	deny="$$(tests/tools/tool.sh cargo-deny)" && "$$deny" --locked check advisories

format: ## Format the code
	cargo fmt --all

bench: build ## Run the benchmarks and print the table for benches/README.md: [PART=start] [COMPARE=another/kubesup]
	@tests/tools/kubernetes/toolchain.sh
	KUBESUP_TEST_ASSETS="$$(tests/tools/kubernetes/build.sh)" && export KUBESUP_TEST_ASSETS && \
	inits="$$(tests/tools/programs.sh tini dumb-init)" && export PATH="$$inits:$$PATH" && \
	KUBESUP_BINARY="$(CURDIR)/target/$(host)/release/kubesup" KUBESUP_COMPARE="$(COMPARE)" cargo bench --locked --bench budgets -- $(PART)

fleet: build ## Run many supervisors against one API server and print the table for benches/README.md: [N=1000] [PART=edit]
	@# Use the default GOGC, as in a real cluster, instead of the higher value for tests.
	@tests/tools/kubernetes/toolchain.sh
	KUBESUP_TEST_ASSETS="$$(tests/tools/kubernetes/build.sh)" && export KUBESUP_TEST_ASSETS && \
	GOGC=100 KUBESUP_BINARY="$(CURDIR)/target/$(host)/release/kubesup" cargo bench --locked --profile dev --bench fleet -- $(or $(N),1000) $(PART)

growth: ## Measure how the cost of a change scales and update benches/README.md, or print one result: [NAME=members]
	cargo bench --locked --bench work -- growth $(NAME)

guard: ## Fail if common operations take over 3% more instructions than in a baseline commit: [BASE=main]
	benches/guard.sh $(or $(BASE),main)

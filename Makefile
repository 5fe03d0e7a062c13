# Development tasks. Run `make` without a target to list them.
# PART selects a part of some targets. For example, `make lint PART=macos` runs the rule lint.macos.

.DEFAULT_GOAL := help
SHELL := /bin/bash
# The recipes run programs from ./target, which would be stale if Cargo built elsewhere.
unexport CARGO_TARGET_DIR
# The Cargo profile of the static binary: `release` builds quickly, and `dist` is optimized.
PROFILE := release
host := $(shell rustc -vV 2>/dev/null | sed -n 's/^host: //p')
# The Rust target of the static binary, and its compiler. The scripts in release/ read the same variables.
RUST_TARGET ?= $(host)
TARGET_RUSTC ?= $(or $(RUSTC),rustc)
linker := $(if $(filter-out $(host),$(RUST_TARGET)),-C linker=$(subst -unknown,,$(RUST_TARGET))-gcc)
# Only node-programs sets this variable. The assignment overrides the environment.
features :=
binaries = target/$(RUST_TARGET)/$(PROFILE)
optimized := target/$(host)/dist/kubesup
cargo_home := $(or $(CARGO_HOME),$(HOME)/.cargo)
# Link the C library statically so that the binary runs in an empty image. Remove local source paths from the binary.
static := RUSTC="$(TARGET_RUSTC)" RUSTFLAGS="-C target-feature=+crt-static --remap-path-prefix=$(cargo_home)=/cargo --remap-path-prefix=$(CURDIR)=/src" cargo
program := rustc --locked --package kubesup --target $(RUST_TARGET) --bin kubesup
# Shrink the relocation table to a tenth of its size. This requires a linker and a C library from 2022 or later.
linked := -- $(linker) -C link-arg=-Wl,-z,pack-relative-relocs
# Rust detects this function at run time. Without it, Rust forks the whole process for each hook.
linked += -C link-arg=-Wl,--undefined=posix_spawn_file_actions_addchdir_np
# Merge identical functions on the target where Rust links with LLD.
ifeq ($(RUST_TARGET),x86_64-unknown-linux-gnu)
linked += -C link-arg=-Wl,--icf=all
endif
# Stops a target before it builds anything, if a prerequisite is missing.
require = tests/tools/require.sh "make $(MAKECMDGOALS)"
# Installs tools before the tests start, so that a failure gets one message.
install := tests/tools/install.py >/dev/null
control_plane := etcd kube-apiserver kube-controller-manager kubectl
node := tests/node/run.sh $(binaries)
bench := cargo bench --locked --profile baseline --package kubesup-benches --bench
# Follows a command on the node, prints its summary line, and keeps its exit status. The argument lists the other tiers.
summary = status=$$?; [ $$status = 0 ] && result=ok || result=FAILED; echo "make $(subst ., PART=,$@): $$result after $$SECONDS s. Not run: $(1)."; exit $$status
other_tiers := make test, make test-exhaustive, make test-system, make soak
rest_of_node := $(other_tiers), the rest of make test-node
# Expands to the rules for the words in PART. The arguments are the target and its default parts.
parts = $(addprefix $(1).,$(or $(PART),$(2)))

# No target is a file.
.PHONY: $(shell sed -n 's/^\([a-z][a-z0-9.-]*\):.*/\1/p' $(MAKEFILE_LIST))

help:
	@awk -F ':.*## ' '/^##@ / { printf "%s%s\n", seen++ ? "\n" : "", substr($$0, 5) } \
	  /^[a-z0-9-]+:.*## / { printf "  make %-16s %s\n", $$1, $$2 } \
	  /^[a-z0-9-]+\.[a-z0-9-]+:.*## / { sub(/.*\./, "", $$1); printf "    PART=%-14s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

lint.% test-node.% compare.% rehearse.%:
	$(error invalid PART "$*": run make help to list the parts of $(basename $@))

##@ Get started

demo: ## Run one supervisor, without a cluster
	cargo run --locked -- run -f examples/demo

demo-cluster: ## Run three supervisors with a real API server, until Ctrl-C
	@$(require) utilities
	@$(install) $(control_plane)
	cargo build --locked --bin kubesup
	@KUBESUP=target/debug/kubesup exec examples/demo-cluster/run.py

image: ## Build the kubesup and demo images in target/image, without Docker
	@# A missing shell for the demo must not fail the command after the build.
	@release/busybox.sh >/dev/null
	@$(MAKE) --no-print-directory build demo-program
	release/images.sh $(binaries) target/image

install: build ## Install the kubesup command in ~/.cargo/bin, with the build of make image
	install -D -t "$(cargo_home)/bin" $(binaries)/kubesup

##@ After each change

test: ## Run the unit tests and the black-box tests
	@$(require) utilities
	@$(install) $(control_plane) helm
	@tests/run.py $@

format: ## Format the Rust, Python and JavaScript code
	cargo fmt --all
	tests/tools/lint.sh --format

lint: $(call parts,lint,code) ## Run the linters

lint.code: ## The formatting and lints of the Rust, Python, JavaScript and shell code (default)
	tests/tools/lint.sh
	cargo fmt --all --check
	cargo clippy --locked --workspace --all-targets -- -D warnings

lint.macos: ## A type check of the command for macOS
	@# Nothing is linked, so skip the C code of ring, which needs Apple's SDK.
	@# conda-forge's compiler for macOS is older than rust-version, so enable the features that have become stable since.
	rustc="$$(tests/tools/install.py rustc@macos)" && RUSTC="$$rustc" CC_aarch64_apple_darwin=true AR_aarch64_apple_darwin=true \
	  RUSTC_BOOTSTRAP=1 RUSTFLAGS='-Zcrate-attr=feature(result_option_map_or_default) -Aunused_features' \
	  cargo check --locked --ignore-rust-version --package kubesup --target aarch64-apple-darwin --target-dir target/macos

lint.release: ## The workflows, and the licenses and sources of the dependencies
	actionlint="$$(tests/tools/install.py actionlint)" && "$$actionlint" .github/workflows/*.yaml
	deny="$$(tests/tools/install.py cargo-deny)" && "$$deny" --locked check licenses bans sources

lint.advisories: ## Security advisories for the dependencies
	deny="$$(tests/tools/install.py cargo-deny)" && "$$deny" --locked check advisories

##@ Other checks that CI runs (some need root on Debian)

test-exhaustive: ## Run the model checks, the large random runs and the load tests
	@$(require) utilities
	@$(install) $(control_plane) schemathesis
	@tests/run.py $@

test-system: ## Run the tests that need root, a browser or Debian's programs
	@$(require) utilities root debian go npm
	@$(install) $(control_plane) helm traefik
	@{ tests/tools/recipe-programs.sh && tests/tools/browser.sh && tests/tools/monitoring/operator.sh; } >/dev/null
	@tests/run.py $@

test-node: $(call parts,test-node,all) ## Run tests on a real node

test-node.all: export TEST_KUBERNETES ?= newest
test-node.all: node-programs ## All tests, with the newest supported Kubernetes (default)
	@$(node); $(call summary,$(other_tiers))

test-node.short: node-programs ## The README, the guides, Secrets, two image layouts and Habitat packages
	@tests/node/resolver.sh $(binaries)/kubesup && $(node) tests/node/readme.sh && \
	  $(node) tests/node/stock/with-habitat.sh redis unprivileged-file redis-offline; $(call summary,$(rest_of_node))

test-node.images: node-programs ## Projects with the layouts of official images [SCENARIOS=redis]
	@$(node) tests/node/stock.sh $(SCENARIOS); $(call summary,$(rest_of_node))

test-node.rollout: node-programs ## Ten rolling updates under load
	@ROLLOUT_ALONE=1 $(node) tests/node/rollout.sh 10; $(call summary,$(rest_of_node))

docs: ## Build the documentation site in target/book, and check its links
	release/book.sh target/book

##@ Longer checks

test-versions: ## Repeat the tests that need no node with the newest supported Kubernetes
	@$(require) utilities root debian go npm
	TEST_KUBERNETES=newest $(MAKE) --no-print-directory -j1 test test-exhaustive test-system

soak: tests := TEST_SOAK=1 cargo test --locked --workspace --profile baseline --no-fail-fast
soak: ## Run ten-minute tests, hundreds of rounds and larger models
	@$(require) utilities root debian go npm
	@$(install) $(control_plane)
	$(tests) -- --include-ignored --skip attack::
	@# The latency limits of the attacks require an idle machine.
	$(tests) -- --include-ignored --test-threads=1 attack::

# The current time selects 20,000 seeds that no earlier run has used.
simulate: SEEDS ?= $(shell date +%s00000..%s20000)
simulate: ## Run the cluster simulation with new seeds [SEEDS=17] [SEEDS=0..5000]
	TEST_SIMULATION_SEEDS=$(SEEDS) cargo test --locked --profile baseline --package kubesup-simulation -- \
	  --ignored --nocapture random::soak

attack: tests := cargo test --locked --workspace --test black_box -- --include-ignored attack::
attack: build-optimized ## Send floods and hostile input over loopback, for a minute each
	@$(require)
	@$(install) $(control_plane)
	@list=$$($(tests) --list) || exit; grep -q ': test$$' <<<"$$list" || { echo "cannot run make $@: no test matches; correct the filter in the Makefile" >&2; exit 1; }
	KUBESUP_ATTACK=1 KUBESUP_BINARY="$(CURDIR)/$(optimized)" $(tests) --test-threads=1

fuzz: ## Fuzz the properties in tests/fuzz [TARGET=templates] [SECONDS=600]
	tests/fuzz/run.sh $(or $(SECONDS),600) $(TARGET)

##@ Comparisons and benchmarks

compare: $(call parts,compare,edits) ## Compare kubesup with the alternatives on real nodes

compare.edits: node-programs ## Edits and binds, against plain Kubernetes (default) [SCENARIOS=typo] [JOBS=10] [KEEP=yes]
	$(node) tests/node/compare/edits_and_binds.py $(if $(JOBS),--jobs $(JOBS)) $(if $(KEEP),--keep) $(SCENARIOS)

compare.edits-short: node-programs ## The subset of the edits and binds that CI runs
	$(node) tests/node/compare/edits_and_binds.py --short

compare.failover: node-programs ## The Redis example, against Sentinel on three nodes [SCENARIOS=hang] [JOBS=6]
	$(node) tests/node/compare/failover.py $(if $(JOBS),--jobs $(JOBS)) $(SCENARIOS)

compare.failover-short: node-programs ## The four failovers that CI runs
	$(node) tests/node/compare/failover.py hang api-partition lost-volume power-loss

bench: ## Run the benchmarks, and fail if any misses its budget (default: all parts)
	@$(require)
	@# Only the budgets can compare builds. Run one part at a time, and continue after a failure.
	@$(MAKE) --no-print-directory -j1 --keep-going $(call parts,bench,budgets $(if $(COMPARE),,inputs overview))

bench.budgets: build-optimized ## One Pod and one rollout, or one section such as PART=start [COMPARE=another/kubesup]
	$(call budgets)

bench.inputs: build-optimized ## adopt, check, render and init with large inputs [ONLY=check]
	tests/benches/scaling.py $(optimized) $(if $(ONLY),--only $(ONLY))

bench.overview: build-optimized ## The time of kubesup status -A, against that of kubectl [N=500]
	tests/benches/overview.py $(optimized) $(if $(N),--workloads $(N))

# Any other part is a section of tests/benches/budgets.rs.
bench.%: build-optimized
	$(call budgets,$*)

define budgets
@$(install) $(control_plane)
inits="$$(tests/tools/programs.sh tini dumb-init)" && export PATH="$$inits:$$PATH" && \
KUBESUP_BINARY="$(CURDIR)/$(optimized)" KUBESUP_COMPARE="$(COMPARE)" $(bench) budgets -- $(1)
endef

fleet: build-optimized ## Measure many supervisors on one API server [N=1000] [PART=canary]
	@# Use the default GOGC, as in a real cluster, instead of the higher value for tests.
	@$(require)
	@$(install) $(control_plane)
	GOGC=100 KUBESUP_BINARY="$(CURDIR)/$(optimized)" $(bench) fleet -- $(or $(N),1000) $(PART)

##@ Build and release

rehearse: $(call parts,rehearse,arm64 cgroup-v2 dockerfile publish) ## Rehearse a release on this machine (default: all parts)

rehearse.arm64: ## The demo and the README with a binary for arm64, under qemu [PROFILE=dist]
	@$(require) utilities root debian go
	tests/release/cross.sh make --no-print-directory demo-program build PROFILE=$(PROFILE)
	tests/release/cross.sh tests/release/arm64.sh target/aarch64-unknown-linux-gnu/$(PROFILE)

rehearse.cgroup-v2: node-programs ## Projects and OOM kills on a node with cgroup v2, in a qemu guest [SCENARIOS=single]
	$(node) tests/release/cgroup-v2.sh $(SCENARIOS)

rehearse.dockerfile: ## The README with the images of the Dockerfile, built by buildah
	@$(require) utilities root debian go
	tests/release/dockerfile.sh target/dockerfile
	tests/node/run.sh target/dockerfile tests/node/readme.sh example project

rehearse.publish: ## A signed release in a registry on a real node, and its installation [PROFILE=dist]
	@$(require) utilities root debian go
	tests/release/publish.sh $(PROFILE)

build: ## Build the static binary: target/<host>/release/kubesup
	$(static) $(program) --profile $(PROFILE) $(features) $(linked)

build-optimized: ## Build the smaller and faster binary of a release: target/<host>/dist/kubesup
	@$(MAKE) --no-print-directory build PROFILE=dist

release: PROFILE := dist
release: ## Write a release to target/artifacts [REGISTRY=HOST] [REPOSITORY=NAME] [SOURCE_URL=URL]
	@# The binary and the man pages name the default image. A change of the variable causes a rebuild, so set it only if needed.
	$(if $(REGISTRY)$(REPOSITORY),. release/common.sh && KUBESUP_RELEASE_IMAGE="$$image") $(MAKE) --no-print-directory build manual-program PROFILE=$(PROFILE)
	rm -rf target/artifacts
	release/make.sh $(binaries) target/artifacts

# The static demo program.
demo-program:
	@# The demo needs only the standard library. Cargo would build all dev-dependencies first, so call rustc directly.
	mkdir -p $(binaries)/examples
	"$(TARGET_RUSTC)" $(linker) --edition 2024 --target $(RUST_TARGET) -C opt-level=s -C strip=symbols -C target-feature=+crt-static --remap-path-prefix=$(CURDIR)=/src \
	  -o $(binaries)/examples/demo examples/demo/demo.rs

# The generator of completions and man pages.
manual-program:
	@# The generator is not released, so reuse the debug build of the tests.
	cargo build --locked --example manual
	install -D target/debug/examples/manual $(binaries)/examples/manual

# The programs for the test node. Only this build lets a test lower the size above which a group is large.
node-programs:
	@$(require) utilities root debian go
	@$(MAKE) --no-print-directory demo-program manual-program build $(if $(filter release,$(PROFILE)),features=--features=test-size-limit)

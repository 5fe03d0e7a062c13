# What people type. `make` alone lists it.

.DEFAULT_GOAL := help
SHELL := /bin/bash
# The C library goes into the binary too: it runs in an empty image. Where the sources are is no part of the binary.
host := $(shell rustc -vV 2>/dev/null | sed -n 's/^host: //p')
cargo_home := $(or $(CARGO_HOME),$(HOME)/.cargo)
static := RUSTFLAGS="-C target-feature=+crt-static --remap-path-prefix=$(cargo_home)=/cargo --remap-path-prefix=$(CURDIR)=/src" cargo
program := rustc --locked --package kubesup --target $(host) --bin kubesup
# What relocates the binary at its start is a tenth as long so; the linker has to be of 2022 or later, as the C library.
linked := -- -C link-arg=-Wl,-z,pack-relative-relocs
# Rust looks whether this function is there, and without it copies the whole process (fork) for each hook.
linked += -C link-arg=-Wl,--undefined=posix_spawn_file_actions_addchdir_np
# Merge identical functions on the target where Rust links with LLD.
ifeq ($(host),x86_64-unknown-linux-gnu)
linked += -C link-arg=-Wl,--icf=all
endif
# Stops a target whose tests need root, before it builds anything.
require_root = [ "$$(id -u)" = 0 ] || { echo "cannot run make $@: its tests need root; run it as root, or run cargo test for the tests that do not" >&2; exit 1; }

.PHONY: help demo build dist demo-program image test test-versions test-node test-node-rollout soak attack fuzz lint format bench fleet growth guard

help: ## this list
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "make %-18s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

demo: ## the demo, here, without a cluster
	cargo run --locked -- run -f examples/demo

build: ## the static binary: target/<host>/release/kubesup
	$(static) $(program) --release $(linked)

dist: ## the same, smaller and slower: target/<host>/dist/kubesup
	$(static) $(program) --profile dist $(linked)

demo-program: ## the demo's program, static: target/<host>/release/examples/demo
	@# It needs the standard library alone: as an example of the package Cargo would build all that the tests need before it.
	mkdir -p target/$(host)/release/examples
	rustc --edition 2024 --target $(host) -C opt-level=s -C strip=symbols -C target-feature=+crt-static --remap-path-prefix=$(CURDIR)=/src \
	  -o target/$(host)/release/examples/demo examples/demo/demo.rs

image: build demo-program ## OCI archives of kubesup and of the demo, and the SBOM, in target/image; no daemon
	image/make.sh target/$(host)/release target/image
	image/cyclonedx.sh >target/image/kubesup.cdx.json.part
	mv target/image/kubesup.cdx.json.part target/image/kubesup.cdx.json

test: ## cargo test and the tests that it ignores; needs root; builds Kubernetes' control plane once, into a cache outside the checkout
	@$(require_root)
	@tests/kubernetes/toolchain.sh
	@# What is unpacked and built once comes before the tests, which would have to share the processors with it. Who needs what cannot be had fails and says so.
	-@tests/programs.sh >/dev/null && tests/browser.sh >/dev/null && tests/reload/exporter.sh >/dev/null && tests/monitoring/operator.sh >/dev/null && tests/openapi/schemathesis.sh >/dev/null
	KUBESUP_TEST_ASSETS="$$(tests/kubernetes/build.sh)" && export KUBESUP_TEST_ASSETS && \
	KUBECTL="$$(tests/kubernetes/kubectl.sh)" && export KUBECTL && HELM="$$(tests/kubernetes/helm.sh)" && export HELM && \
	PROMTOOL="$$(tests/monitoring/promtool.sh)" && export PROMTOOL && tests/run.sh

test-versions: ## the tests against a real API server once with the oldest Kubernetes that is supported, once with the newest
	@$(require_root)
	@tests/kubernetes/toolchain.sh
	unset KUBEBUILDER_ASSETS && KUBECTL="$$(tests/kubernetes/kubectl.sh)" && export KUBECTL && HELM="$$(tests/kubernetes/helm.sh)" && export HELM && for version in 1.34 ""; do \
	  KUBESUP_TEST_ASSETS="$$(KUBESUP_TEST_KUBERNETES=$$version tests/kubernetes/build.sh)" && export KUBESUP_TEST_ASSETS && \
	  "$$KUBESUP_TEST_ASSETS/kube-apiserver" --version && cargo test --locked --workspace --test library --test capabilities -- --include-ignored --skip soak_ || exit 1; \
	done

test-node: build demo-program ## the tests on a real node (containerd, kubelet, kube-proxy); root, installs with apt-get what is missing
	@tests/kubernetes/toolchain.sh
	tests/node/run.sh target/$(host)/release

test-node-rollout: build demo-program ## ten rolling updates under load on the node, after a change of the drain
	@tests/kubernetes/toolchain.sh
	ROLLOUT_ALONE=1 tests/node/run.sh target/$(host)/release tests/node/rollout.sh 10

soak: ## the long forms of the tests: ten minutes, hundreds of rounds, larger models
	@$(require_root)
	@tests/kubernetes/toolchain.sh
	KUBESUP_TEST_ASSETS="$$(tests/kubernetes/build.sh)" && export KUBESUP_TEST_ASSETS && \
	KUBESUP_SOAK=1 cargo test --locked --workspace --profile bench -- --include-ignored

attack: build ## floods and hostile input, on the loopback, a minute each, against a release binary; the short form is part of `make test`
	@tests/kubernetes/toolchain.sh
	KUBESUP_TEST_ASSETS="$$(tests/kubernetes/build.sh)" && export KUBESUP_TEST_ASSETS && \
	KUBESUP_ATTACK=1 KUBESUP_BINARY="$(CURDIR)/target/$(host)/release/kubesup" cargo test --locked --workspace --test capabilities -- --include-ignored attack:: --test-threads=1

fuzz: ## fuzzes the properties in tests/fuzz with cargo-fuzz: [TARGET=templates] [SECONDS=600] for each target
	tests/fuzz/run.sh $(or $(SECONDS),600) $(TARGET)

lint: ## formatting and lints, warnings denied
	cargo fmt --all --check
	cargo clippy --locked --workspace --all-targets -- -D warnings

format: ## formats the code
	cargo fmt --all

bench: build ## measures against the budgets and prints the table of docs/performance.md: [PART=start] [BESIDE=another/kubesup]
	@tests/kubernetes/toolchain.sh
	KUBESUP_TEST_ASSETS="$$(tests/kubernetes/build.sh)" && export KUBESUP_TEST_ASSETS && \
	inits="$$(tests/programs.sh tini dumb-init)" && export PATH="$$inits:$$PATH" && \
	KUBESUP_BINARY="$(CURDIR)/target/$(host)/release/kubesup" KUBESUP_BESIDE="$(BESIDE)" cargo bench --locked --bench budgets -- $(PART)

fleet: build ## many supervisors on one API server, the table of docs/scale.md: [N=1000] [PART=edit]
	@# The API server collects its garbage as in a cluster, and not as seldom as for the tests.
	@tests/kubernetes/toolchain.sh
	KUBESUP_TEST_ASSETS="$$(tests/kubernetes/build.sh)" && export KUBESUP_TEST_ASSETS && \
	GOGC=100 KUBESUP_BINARY="$(CURDIR)/target/$(host)/release/kubesup" cargo bench --locked --profile dev --bench fleet -- $(or $(N),1000) $(PART)

growth: ## what a change costs as things grow: writes the tables and pictures of docs/performance.md, or prints those of NAME=members
	cargo bench --locked --bench work -- growth $(NAME)

guard: ## fails if common operations take over 3% more instructions than in a baseline commit: [BASE=main]
	benches/guard.sh $(or $(BASE),main)

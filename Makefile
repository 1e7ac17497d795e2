# Bellwether. `make` without a target lists all targets.
#
# Each target fetches the tools that it needs and that the machine lacks (protoc, etcd, Kubernetes, PostgreSQL, Helm, linters). It
# needs no root for this and keeps them in ~/.cache/bellwether: see scripts/tools.sh. Install these yourself: Rust (rustup or a
# package), make, git, a C compiler, and Python with pip; Go, Node.js, a JDK and Maven for lint, test-slow, dist and the benchmarks.

SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DELETE_ON_ERROR:
.DEFAULT_GOAL := help

# The etcd to test against: `etcd` is the machine's own or Debian's, `etcd-3.6` is built from source.
ETCD ?= etcd
# The Kubernetes to test against: `kubernetes` comes from packages, `kubernetes-newest` is built from source in up to half an hour.
KUBERNETES ?= kubernetes
# The PostgreSQL to test against: `postgres` is the machine's own or Debian's, `postgres-13` to `postgres-17` come from conda-forge.
POSTGRES ?= postgres
# The lock of `make demo`, `make simulate` and `make faults`: file, postgres, lease, etcd, queue. Empty: a file for the demo, etcd for
# the others. The simulation of locks and shards then plays each store.
LOCK ?=
# ARGS chooses tests: `make test ARGS='--lib election'`. RUN has other options of `cargo nextest run`: `RUN=--no-capture`.
ARGS ?=
RUN ?=
# What the demo plays unattended: kill, pause, resign, term, etcd-restart, shards. Empty: the demo takes key presses.
SCENARIO ?=
# How long `make faults` starts new trials, and `make soak` new rounds: 90s, 10m, 1h. SEED is the seed that a run of `make faults`
# printed: it repeats the order of that run.
DURATION ?= 10m
SEED ?=
# Run only these: faults by name for `make faults ONLY='sidecar killed,no space'`, tests with this in their name for
# `make soak ONLY=thaw`.
ONLY ?=
# More arguments for the demo: `make demo ARGS='--ttl 15s --trials 20' SCENARIO=term`, `make demo ARGS='--failover-time 3s'`.

# What `make simulate`, `make faults` and `make search` check. Each of them lists its choices.
WHAT ?= election

# The simulation. SEEDS: how many seeds (10000) or which ones (100..200). SEED: play this one seed and print its events. LEAVE_OUT:
# the numbers of faults to leave out of that seed (3,7-9). FAULT_PROFILE: what goes wrong. CONTROL: the protection to turn off.
SEEDS ?= 1000
FAULT_PROFILE ?=
LEAVE_OUT ?=
CONTROL ?=
# The two commits that `make same-behaviour` compares. An empty COMMIT is the working tree.
BASE ?= HEAD
COMMIT ?=

# The part of the mutants that `make mutants` tries: 0/40 is the first of 40. Empty: all, which takes hours.
SHARD ?=

# The command that builds the image, the image's name, and the architecture for `make image-archive`.
IMAGE_BUILDER ?= docker build
IMAGE ?= bellwether:$(VERSION)
ARCH ?= $(patsubst x86_64,amd64,$(patsubst aarch64,arm64,$(shell uname -m)))

# A release: its tag, the address of the repository, the registry with its path, and the folders that `make dist` wrote.
TAG ?=
SOURCE ?=
REGISTRY ?=
BUILT ?= target/dist/bellwether-$(VERSION)

WITH := scripts/tools.sh with
SERVERS = ETCD='$(ETCD)' KUBERNETES='$(KUBERNETES)' POSTGRES='$(POSTGRES)'
VERSION = $(shell sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1)
RUST_VERSION = $(shell sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
# The program that the image, the packages and the wheel contain.
STATIC_PROGRAM = target/image/$(ARCH)/root/bellwether
# The values of the image's labels.
IMAGE_VALUES = VERSION=$(VERSION) REVISION=$(shell git rev-parse HEAD) CREATED=$(shell git log -1 --format=%cI)

# Helm, Kubernetes and Go's compiler then collect garbage less often, which leaves more processor time for the rest.
lint test test-slow: export GOGC ?= 300

.PHONY: help
help: ## Show this help
	@printf 'Bellwether: leader election for the replicas of an application\n\nUsage: make TARGET [VARIABLE=VALUE…]\n\n'
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  %-15s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)
	@printf '\nVariables: SCENARIO=kill|pause|resign|term|etcd-restart|shards (demo)  ETCD=etcd|etcd-3.6 (demo, test, faults)  KUBERNETES=kubernetes|kubernetes-newest (demo, test, faults)  DURATION=… SEED=… ONLY=… (faults, soak, fuzz)\n'
	@printf '           LOCK=file|postgres|lease|etcd|queue (demo, simulate, faults)  POSTGRES=postgres|postgres-13…17 (demo, test, soak, faults)\n'
	@printf '           SEEDS=… SEED=… FAULT_PROFILE=storm|operators|old-revokes|fading|handovers|restarts|copies|long-lines|updates|overload|failovers|successors|deputies|slow|drains|year LEAVE_OUT=… (simulate)\n'
	@printf '           WHAT=… CONTROL=… (simulate, faults, search)\n'
	@printf '           ARGS=… (demo, check, test, bench, simulate, mutants)  RUN=--no-capture (test, soak)  SHARD=0/40 (mutants)  IMAGE=name:tag ARCH=amd64|arm64 (image, image-archive)\n'
	@printf '\nMissing tools are fetched, and kept in ~/.cache/bellwether.\n'

# Without LOCK the demo needs no server, unless it is told to restart one, to have a deputy, or which etcd to use.
DEMO_LOCK = $(if $(findstring etcd-restart,$(SCENARIO) $(ARGS))$(findstring failover-time,$(ARGS))$(filter-out file,$(origin ETCD)),etcd,file)

.PHONY: demo
demo: ## Watch three replicas send invoices, one at a time, and crash the leader (LOCK=etcd: another store; SCENARIO=kill or shards: unattended)
	@$(SERVERS) scripts/demo.sh '$(or $(LOCK),$(DEMO_LOCK))' \
	  $(if $(SCENARIO),--scenario $(SCENARIO)) $(ARGS)

.PHONY: picture
picture: ## Run the demo unattended, and draw that run as docs/election.svg
	@scripts/demo.sh file --scenario kill | scripts/election-picture.py docs/election.svg

.PHONY: demo-kubernetes
demo-kubernetes: ## Start two real Kubernetes nodes on this machine with the chart installed, and a shell to try it (needs root)
	@$(WITH) protoc etcd kubernetes cluster crane helm faults -- scripts/demo-kubernetes.sh

.PHONY: check
check: ## Run the quick checks in five minutes: formatting, clippy, tests of the core, the local API and etcd, a few faults
	@$(WITH) protoc -- scripts/check.sh $(ARGS)

.PHONY: test
test: ## Test the main job with a real etcd, PostgreSQL and API server. ARGS also selects slow tests
	@$(SERVERS) scripts/test.sh $(or $(ARGS),--part main)

# These tests also run on etcd 3.6, which stops differently from Debian's 3.4, and requires a token for a keep-alive.
ON_NEWER_ETCD = binary(etcd) & test(/restart|jwt/) | test(/^(etcd_gone|members)::/)
.PHONY: test-slow
test-slow: ## Run all other tests: unit tests, the simulation, more faults, the additions, the client packages, real Kubernetes nodes
	@$(if $(ARGS),,ETCD=etcd-3.6 scripts/test.sh --test etcd --test faults -E '$(ON_NEWER_ETCD)')
	@$(SERVERS) scripts/test.sh $(or $(ARGS),--part slow)

.PHONY: soak
soak: ## Repeat the long tests with many trials and new seeds for DURATION (10m); ONLY=thaw: only some of them
	@$(SERVERS) scripts/soak.sh '$(DURATION)' $(ONLY)

.PHONY: simulate
simulate: ## Simulate elections on all cores, or WHAT=once|locks|shards (SEEDS=10000; SEED=17 FAULT_PROFILE=storm: one, with its events; ARGS=--help)
	@cargo run --quiet --locked --profile simulate --package simulation --bin simulate \
	  $(if $(CONTROL),--features sabotage) -- '$(WHAT)' $(if $(SEED),--seed '$(SEED)',--seeds '$(SEEDS)') \
	  $(if $(LOCK),--lock '$(LOCK)') $(if $(FAULT_PROFILE),--profile '$(FAULT_PROFILE)') $(if $(LEAVE_OUT),--leave-out '$(LEAVE_OUT)') \
	  $(if $(CONTROL),--control '$(CONTROL)') $(ARGS)

.PHONY: same-behaviour
same-behaviour: SEEDS = 50
same-behaviour: ## Prove a refactoring of the core: all simulated runs must equal those of BASE=HEAD (COMMIT=…: instead of the working tree)
	@scripts/same-behaviour.sh '$(SEEDS)' '$(BASE)' '$(COMMIT)'

.PHONY: search
search: WHAT = deputy
search: ## Search all states of a small model of the deputy, or of WHAT=locks (ONLY=failover: one bound; or CONTROL=free-when-sent)
	@cargo run --quiet --locked --profile simulate --package search $(if $(CONTROL),--features sabotage) -- '$(WHAT)' \
	  $(if $(ONLY),--only '$(ONLY)') $(if $(CONTROL),--control '$(CONTROL)')

.PHONY: fuzz
fuzz: ## Fuzz the leader port's HTTP framing, each fuzzer for DURATION (10m); ONLY=requests|responses|frames: one fuzzer
	@scripts/fuzz.sh '$(DURATION)' $(ONLY)

.PHONY: mutants
mutants: ## Change the core in small ways, and list the changes that its tests miss (SHARD=0/40: one part; ARGS='--file rules.rs')
	@$(WITH) mutants -- cargo mutants $(addprefix --package bellwether-,election jobs locks types) $(if $(SHARD),--shard $(SHARD)) $(ARGS)

# The tools that the store of each lock needs.
FAULT_TOOLS_etcd = $(ETCD) faults
FAULT_TOOLS_queue = $(ETCD) faults
FAULT_TOOLS_lease = $(ETCD) $(KUBERNETES)
FAULT_TOOLS_postgres = $(POSTGRES)
FAULT_VARIABLES = BELLWETHER_FAULTS_LOCK='$(LOCK)' BELLWETHER_FAULTS_DURATION='$(DURATION)' BELLWETHER_FAULTS_SEED='$(SEED)' \
  BELLWETHER_FAULTS_ONLY='$(ONLY)' BELLWETHER_FAULTS_WHAT='$(WHAT)' BELLWETHER_FAULTS_CONTROL='$(CONTROL)'

.PHONY: faults
faults: ## Break sidecars and their store at random for DURATION (10m); WHAT=deputy|locks|shards: also these; report in target/faults
	@$(WITH) protoc $(FAULT_TOOLS_$(or $(LOCK),etcd)) -- env $(FAULT_VARIABLES) \
	  cargo test --quiet --locked --workspace --features sabotage --test faults -- \
	  --exact mixed::soak::whatever_breaks_alone_or_together_at_most_one_leads_and_somebody_leads_again --nocapture

.PHONY: lint
lint: ## Check formatting, clippy, dependencies, client packages, scripts, YAML, charts and manifests, workflows, links, spelling
	@$(WITH) protoc helm kubectl lint node-tools recipes jvm actionlint lychee mdbook -- scripts/lint.sh

.PHONY: advisories
advisories: ## Look the crates up in the RustSec database of vulnerabilities (needs the network)
	@$(WITH) lint -- cargo-deny --locked check advisories

.PHONY: generate
generate: ## Update the generated files that CI compares: the charts' values and schemas, the manifests, docs/values.md, docs/cli.md
	@$(WITH) helm kubectl lint -- scripts/lint-charts.sh --write
	@$(WITH) protoc -- env WRITE_REFERENCE=1 cargo test --quiet --locked --workspace --features sabotage --test cli reference::

.PHONY: docs
docs: ## Build the manual as a site with navigation and search, in target/site; prints the page to open
	@SOURCE='$(SOURCE)' $(WITH) mdbook -- scripts/build_site.py target

.PHONY: bench
bench: image-binary ## Compare with peers in two hours: updates docs/benchmarks.md, writes target/bench/report.md (ARGS='--only locks': one part; ARGS=--help)
	@$(WITH) protoc etcd-3.6 kubernetes electors postgres shedlock faults peers clients redis-server -- env BELLWETHER_BIN=$(STATIC_PROGRAM) \
	  cargo run --quiet --locked --profile measure --package compare -- $(ARGS)

.PHONY: build
build: ## Build the release binary: target/release/bellwether
	@$(WITH) protoc -- cargo build --release --locked

.PHONY: install
install: ## Build the program and install it into ~/.cargo/bin
	@$(WITH) protoc -- cargo install --locked --path .

.PHONY: image-binary
image-binary: ## Build the image's files in target/image, without an image builder
	@$(WITH) protoc auditable -- scripts/image-files.sh

.PHONY: image-contents
image-contents: ## List the image's files with their sizes; fails above 16 MB
	@$(WITH) protoc auditable -- scripts/image-contents.sh

.PHONY: image
image: ## Build the image, bellwether:<version>, with Docker, or with IMAGE_BUILDER='podman build'
	$(IMAGE_BUILDER) --tag '$(IMAGE)' $(addprefix --build-arg ,$(IMAGE_VALUES)) --build-arg SOURCE='$(SOURCE)' .

.PHONY: test-image
test-image: image ## Build the image with Docker, run it, and test its files
	@scripts/test-image.sh '$(IMAGE)'

.PHONY: image-archive
image-archive: ## Write an image file without Docker, for docker load, podman load, kind load image-archive, ctr images import
	@folder=$$($(WITH) protoc auditable -- scripts/image-files.sh '$(ARCH)') && archive=$${folder%/*/*}/bellwether-$(VERSION)-$(ARCH).tar && \
	  $(WITH) crane -- env $(IMAGE_VALUES) SOURCE='$(SOURCE)' scripts/image-archive.sh '$(IMAGE)' '$(ARCH)' "$$folder" "$$archive" && \
	  printf '%s\n' "$$archive"

.PHONY: dist
dist: ## Build and test all release files: archive, Debian package, wheel, client packages, image, charts, SBOM; prints their folder
	@$(WITH) protoc auditable helm packaging wheel node-tools -- scripts/dist.sh '$(ARCH)'

.PHONY: publish
publish: ## Push the image and the charts to REGISTRY=host/path, and collect the release's files in target/publish
	@$(WITH) crane helm -- scripts/publish.sh '$(REGISTRY)' target/publish $(BUILT)

.PHONY: release-notes
release-notes: ## Print the changelog's section for TAG=v1.2.3; fails if that is not this commit's version
	@SOURCE='$(SOURCE)' scripts/release-notes.sh '$(TAG)'

.PHONY: release
release: ## Create the GitHub release of TAG with the files of `make publish` (needs gh)
	@SOURCE='$(SOURCE)' scripts/release-notes.sh '$(TAG)' >target/publish/notes.md
	gh release create '$(TAG)' --verify-tag --title 'Bellwether $(VERSION)' --notes-file target/publish/notes.md target/publish/files/*

.PHONY: toolchain
toolchain: ## Install the Rust version of Cargo.toml with rustup, and use it in this folder
	rustup toolchain install $(RUST_VERSION) --profile minimal --component clippy,rustfmt --no-self-update
	rustup override set $(RUST_VERSION)

.PHONY: clean
clean: ## Remove the build output
	rm -rf target

.PHONY: clean-tools
clean-tools: ## Remove the fetched tools, for all clones of this repository
	@scripts/tools.sh clean

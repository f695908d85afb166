# make test         the quick tests, and the README's hash; needs only Go, and installs nothing
# make test-all     make test, then the slower checks of CI; root on Debian first installs what they need
# make long         variants of those tests, and tests that take minutes; each of its parts is a target
# make build        the program, as build/shoal
# make wasm         the peer for browsers; later builds of the program embed it
# make gen          regenerates the generated files
# make dist         archives for Linux, macOS and Windows, in build/dist
# make gpu-bundle   an archive that runs scripts/gpu-check.sh on a machine without Go or a network
# make measure WHAT=name   runs one measurement and updates its tables; docs/bench/README.md lists the names
#
# CONTRIBUTING.md says which command to run when.

SHELL := /bin/bash
.DEFAULT_GOAL := build
.NOTPARALLEL:
export GOFLAGS += -mod=readonly

# Each script writes its folder's generated files, or compares them with --check.
GENERATORS := $(wildcard kernel/*/generate.sh)

# $(call tool,name) builds a program of the scripts module and runs it here. Arguments may follow.
tool = go -C scripts build -o ../build/tools/ ./$(1) && build/tools/$(1)

# The steps and tests that this run of make leaves out; see scripts/needs.sh.
export SHOAL_LEFT_OUT := $(CURDIR)/build/left-out-$(shell mkdir -p build; echo $$(date +%s)-$$$$)

# $(call step,name,command,needs) runs a command and prints how long it took. If the machine lacks one of the needs, the
# step is left out. A step that was asked for by name also says what it left out.
define step
@echo "== $(1)"; start=$$SECONDS; if scripts/needs.sh for "$(1)" $(3); then \
	( $(2) ) || { echo "== $(1): FAILED" >&2; exit 1; }; echo "== $(1): ok, $$((SECONDS - start)) s"; \
	else echo "== $(1): left out"; fi$(if $(filter $@,$(MAKECMDGOALS)),; scripts/needs.sh report)
endef

.PHONY: build wasm gen dist test check-quick check-testnet

# These steps mostly compile, which is quicker with fewer garbage collections.
build wasm dist: export GOGC := 400

build:
	go build -o build/shoal ./cmd/shoal

wasm:
	$(call step,the browser's peer,$(call tool,build) -peer)

gen:
	for g in $(GENERATORS); do "$$g" || exit 1; done

# The same commit and Go version always give the same bytes.
dist:
	$(call tool,build) -peer -best
	$(call tool,dist)

test: check-quick check-testnet
	@scripts/needs.sh $(REPORT)
REPORT := list

# Only the compiler and the linker get GOGC here, because some tests measure memory.
GOTEST := go test -toolexec 'env GOGC=400' -vet=off -timeout 30m
# $(call packages,patterns) lists the packages of this module that match none of the patterns.
packages = $$(go list ./... | grep -v $(1:%=-e '/%$$'))

# The repository's own tests read the whole tree, which Go's test cache doesn't track.
check-quick:
	$(call step,quick tests,$(GOTEST) -short -p 4 $(ARGS) $(call packages,deptest repotest) && $(REPOTESTS))
REPOTESTS = $(GOTEST) -count=1 -short ./internal/testing/deptest ./internal/testing/repotest

# $(call hash,flags) trains a small model with real processes, and fails unless that gives the README's hash.
hash = want=$$(grep -m 1 '^state hash' README.md) && build/shoal testnet --run examples/small.yaml $(1) --timeout 3m \
	--out none --report build/report >build/run.txt && grep -F "$$want" build/run.txt || ! cat build/run.txt
check-testnet: build
	$(call step,the README's hash on one peer,$(call hash,--peers 1))
	$(call step,and on four of which one is killed,$(call hash,--peers 4 --kill 2@step:10:backward))

include scripts/make/ci.mk scripts/make/long.mk scripts/make/measure.mk

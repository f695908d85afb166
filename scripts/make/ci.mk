# make check and make test-all. Each step is a target of its own.

WAITING   := check-processes check-tabs check-page
LINT      := check-format check-vet check-generated check-static check-python check-javascript
PLATFORMS := check-platforms check-browser check-noasm check-arm64
.PHONY: check test-all test-rest install-needs warm-up side-by-side waiting lint platforms
.PHONY: check-imports check-interop check-unit check-race $(WAITING) $(LINT) $(PLATFORMS)

check: check-format check-vet test
test-all:
	@.ci/run
test-rest: check-unit check-race side-by-side
test-rest long:
	@scripts/needs.sh for "tests of networks, containers and the GPU driver" Linux || true
	@if [ -s "$$SHOAL_LEFT_OUT" ]; then echo "== all ok that ran"; scripts/needs.sh strict-report; \
		else echo "== all ok, and nothing was left out"; fi

check-vet check-generated check-static check-platforms check-race: export GOGC := 400
# With the flag that the browser's peer is built with, its dependencies are compiled only once.
FOR_BROWSERS := GOOS=js GOARCH=wasm GOFLAGS='$(GOFLAGS) -trimpath'

E2E := ./cmd/shoal/e2e
SHUFFLED := $(GOTEST) -shuffle=on
FULL := SHOAL_TESTS=full $(SHUFFLED)
# $(call rest,packages) runs those of their tests that make test has skipped or shortened. Flags may follow.
rest = go -C scripts build -o ../build/tools/ ./slowtests && slow=$$(build/tools/slowtests -packages $(1)) && \
	$(FULL) -exec "'$(CURDIR)/build/tools/slowtests'" $$slow

install-needs:
	@scripts/needs.sh install

# Downloads leave the processors idle, so Go compiles meanwhile. Apart from the installation, whatever fails here fails
# again in its own step, which says why.
warm-up:
	@echo "== downloading and compiling"; trap wait EXIT; \
		{ export GOGC=400; go build ./... && go -C scripts tool -n staticcheck; } >/dev/null 2>&1 & \
		scripts/needs.sh install || exit 1; \
		{ scripts/venv.sh build/venv scripts/requirements.txt; scripts/pagetest/install.sh; } >/dev/null 2>&1 || true

# The tests with processes often wait. The other steps use that time, and print their output afterwards.
side-by-side: wasm build
	@lane() { nice -n $$1 $(MAKE) --no-print-directory -o wasm -o build SHOAL_LEFT_OUT="$$SHOAL_LEFT_OUT" $$2; }; \
		lane 10 'lint platforms' >build/computing.log 2>&1 & lane 0 waiting; status=$$?; \
		wait $$! || status=1; cat build/computing.log; exit $$status
waiting: $(WAITING)
lint: $(LINT)
platforms: $(PLATFORMS)

check-format:
	$(call step,gofmt,bad=$$("$$(go env GOROOT)/bin/gofmt" -l .) && \
		{ [ -z "$$bad" ] || ! echo "not formatted: $$bad"; })

check-vet:
	$(call step,vet,$(call tool,vet) ./... && cd scripts && ../build/tools/vet ./...)

# This is the part of make test that a change to the docs needs.
check-imports:
	$(call step,import rules and references,$(REPOTESTS))

# Without clang, the generators only compare the hashes of their sources and results.
check-generated:
	@scripts/needs.sh for "compiling the kernels for browsers and GPUs again" clang || true
	$(call step,generated files,for g in $(GENERATORS); do "$$g" --check || exit 1; done)

check-static:
	$(call step,staticcheck,static=$$(go -C scripts tool -n staticcheck) && "$$static" ./... && cd scripts && \
		"$$static" ./...)
	$(call step,vet and staticcheck for browsers,static=$$(go -C scripts tool -n staticcheck) && \
		go -C scripts build -o ../build/tools/ ./vet && export $(FOR_BROWSERS) && \
		build/tools/vet $(BROWSER_CODE) ./peer && "$$static" $(BROWSER_CODE))
BROWSER_CODE := . ./internal/session ./internal/task ./wasm ./kernel/wasm

# This only checks types, since compiling for another platform takes minutes with a cold cache. make dist compiles.
check-platforms:
	$(call step,types on Windows and macOS,cd scripts && $(SHUFFLED) -run 'TestOtherPlatforms/(windows|darwin)' ./deptest)

check-browser:
	$(call step,tests in Node,PATH="$$PATH:$$(go env GOROOT)/lib/wasm" $(FOR_BROWSERS) $(SHUFFLED) ./wasm,node)

check-noasm:
	$(call step,kernels without assembly,$(SHUFFLED) -tags noasm -short ./kernel/cpu/...)

# kernel/ref must match the pinned fingerprint, and NEON must match kernel/ref. An emulator's speed (TestPeak) means
# nothing.
ARM64 := GOARCH=arm64 CGO_ENABLED=0 $(SHUFFLED) -exec qemu-aarch64
check-arm64:
	$(call step,arm64 in an emulator,$(ARM64) -run Pinned ./kernel/ref && \
		$(ARM64) -short -skip 'Peak|Suite/^-[34]$$' ./kernel/cpu/gemm ./kernel/cpu,qemu)

# make test runs this test too, once warm-up or this step has installed Python's packages.
check-interop:
	$(call step,interop with safetensors and numpy,scripts/venv.sh build/venv scripts/requirements.txt && \
		$(SHUFFLED) -run TestInterop -v ./internal/safetensors | tee build/interop.log && \
		grep -q -e '--- PASS: TestInterop' build/interop.log,python)

check-python:
	$(call step,ruff and mypy,scripts/venv.sh build/venv scripts/requirements.txt && \
		PATH="$$PWD/build/venv/bin:$$PATH" && cd scripts/reference && \
		ruff check --quiet && ruff format --check --quiet && mypy .,python)

check-javascript:
	$(call step,eslint,scripts/pagetest/install.sh && scripts/pagetest/node_modules/.bin/eslint \
		--config scripts/pagetest/eslint.config.mjs $$(git ls-files '*.mjs' '*.js'),node npm git)

# Variants that are left to make long: the WebAssembly kernels in another host or with other threading, and the bytes of
# the strategies other than fsdp.
REPEATS := Hosts/node,_(one|queue)|(Suite|Products|RandomShapes)/kernels-.*(unshared|1_parts)
REPEATS := $(REPEATS)|(PlanOf|Received)Bytes/^(ddp|zero)
check-unit: wasm
	$(call step,slower tests,$(call rest,$(call packages,e2e)) -p 4 -skip '$(REPEATS)')
	$(call step,tests of scripts,cd scripts && $(SHUFFLED) -short ./...)

# The race detector slows numeric loops thirtyfold, so kernel/ is built without it and has its own race tests. The
# worker pool stays instrumented, or all its work would look like races. For the same reason kernel/ must not use
# sync.Map: the linker might pick the uninstrumented copy for all packages.
RACE := $(SHUFFLED) -race -gcflags='shoal/kernel/...=-race=false -d=checkptr=0' \
	-gcflags='shoal/kernel/cpu/internal/workers='
# All packages are raced but kernel/ and these, in which no goroutines meet and the tests are slow.
SERIAL := model model/.* swarm/member runfile examples internal/testing/.*test $(addprefix internal/,buildwasm chat \
	family generate gguf island modelfile nf4 place pretrained table)
raced = $(call packages,kernel kernel/.* $(SERIAL) $(1))
# The skipped test starts 600 processes, and the detector delays the exit of each by a second.
check-race:
	$(call step,quick tests with the race detector,$(RACE) -p 4 -short -skip TestEveryResultWithEveryCommand \
		$(call raced) ./kernel/cpu/internal/workers,cc)

check-processes: wasm
	$(call step,tests with processes,$(call rest,$(E2E)) -parallel 4 -skip '^TestTab')

check-tabs: wasm
	$(call step,tests with tabs,$(FULL) -run '^TestTab' $(E2E))

check-page: wasm build
	$(call step,the page,{ scripts/needs.sh for "the page in Firefox" firefox || export SHOAL_NO_FIREFOX=1; } && \
		scripts/pagetest/run.sh,node npm chromium)

# make long. Each of its parts is a target; docs/internals/testing.md says what they test.

PROCESSES := long-evenings long-seeds long-deaths long-recovery long-homes long-routers long-https long-tabs long-runs
REAL_RUNS := $(addprefix long-reference-,hash runs lora qlora demo speeches)
RACES := long-race long-race-library long-race-rounds
LIES  := long-lies long-lies-crowd
LONG  := long-platforms check-cuda long-kernels long-schedules long-rules long-fuzz long-library $(RACES) $(LIES) \
	$(PROCESSES) long-page long-gguf long-reference $(REAL_RUNS)
.PHONY: long long-parts install-browsers $(LONG)

long: install-needs $(LONG)
long-parts:
	@echo $(LONG)

VARIANTS := SHOAL_TESTS=long $(SHUFFLED)
# $(call tests,pattern,files) is a value for -run: the tests in those files that have a line like the pattern.
tests = "$$(scripts/tests.sh '$(1)' $(2))"

long-platforms:
	$(call step,all of go vet,go vet ./... && go -C scripts vet ./... && GOARCH=arm64 go vet ./kernel/cpu/... && \
		$(FOR_BROWSERS) go vet $(BROWSER_CODE) ./peer)
	$(call step,models and runs without assembly,$(FULL) -tags noasm ./kernel/cpu/... ./kernel/cuda ./model/... && \
		$(FULL) -tags noasm -run OneRunOneHash ./fsdp)

# Compiles the kernels with NVIDIA's tools, which needs no GPU. Their wheels depend on others that aren't needed.
check-cuda: export PIP_NO_DEPS := 1
check-cuda:
	$(call step,kernels as GPUs get them,scripts/venv.sh build/venv-cuda scripts/checkcuda/requirements.txt && \
		$(call tool,checkcuda),python)

long-kernels:
	$(call step,all WebAssembly kernels,$(FULL) ./kernel/wasm/bits && $(VARIANTS) ./kernel/wasm)
	$(call step,old and faulty GPUs,$(VARIANTS) ./kernel/cuda -run 'OldGPUs|Proof|CuBLAS',Linux)
	$(call step,kernels with the race detector, \
		$(FULL) -race ./kernel/cpu/... -run 'Split|Workers|Helpers|Suite/^-3$$|Suite/^-4$$/each',cc)

long-schedules:
	$(call step,more schedules of the log,$(FULL) ./swarm/member -run 'Schedules$$' -schedules 1000)
	$(call step,more schedules of rounds,$(FULL) ./internal/round -seeds 200)

long-rules:
	$(call step,each rule of rounds turned off,$(FULL) ./internal/round -run '^TestEachRuleMatters$$' -rules)

# Go fuzzes one test at a time. What it finds lands in that package's testdata/fuzz.
FUZZ_TIME := 10s
long-fuzz:
	$(call step,each fuzz test for $(FUZZ_TIME),set -o pipefail; git grep -o '^func Fuzz[A-Za-z0-9_]*' '*_test.go' | \
		while IFS=': ' read -r file _ name; do echo "$$file: $$name"; \
		(cd "$$(dirname "$$file")" && $(GOTEST) -run '^$$' -fuzz "^$$name\$$" -fuzztime $(FUZZ_TIME)) || exit 1; done,git)

long-library:
	$(call step,the bytes of all strategies,$(FULL) -run '(PlanOf|Received)Bytes' ./integration)
	$(call step,shoal check on 100 honest runs,$(FULL) ./integration -run '^TestReplayOfHonestRuns$$' -honest 100)
	$(call step,all tests of scripts,cd scripts && $(FULL) ./...)

# The skipped tests take minutes under the race detector, and others cover the same goroutines.
RACED_long-race-library := ./integration
RACED_long-race-rounds  := ./internal/round
RACED_long-race         := $(call raced,integration round e2e)
$(RACES):
	$(call step,all tests with the race detector ($@), \
		SHOAL_TESTS=full $(RACE) -skip '^Test(ReceivedBytes|PlanOf.*|FormatsLearn|Browser)$$' $(RACED_$@),cc)

PEERS_long-lies       := 4
PEERS_long-lies-crowd := 8
$(LIES):
	$(call step,every lie with 50 seeds among $(PEERS_$@) peers, \
		$(FULL) ./integration -run 'TestLies//$(PEERS_$@)_peers' -lies 50)

# The tests with processes, by the files that they are in. long-runs takes the files that no other part names.
FILES_long-evenings := evening nextday_linux stopping
FILES_long-seeds    := evenings
FILES_long-deaths   := deaths faults starts starved survive
FILES_long-recovery := checkpoint from_linux lost modelfolder partition_linux run_linux
FILES_long-homes    := crowd_linux find_linux homes_linux netns_linux portmap_linux slowlan_linux
FILES_long-routers  := forgetful_linux lend lend_linux
FILES_long-https    := https_linux
FILES_long-tabs     := browser islands islands_linux
FILES_long-runs     := $(filter-out export $(foreach part,$(PROCESSES),$(FILES_$(part))), \
	$(patsubst $(E2E)/%_test.go,%,$(wildcard $(E2E)/*_test.go)))
FLAGS_long-seeds    := -parallel 12 # they mostly wait
$(PROCESSES): wasm
	$(call step,all tests with processes: $(@:long-%=%),run=$(call tests,.,$(FILES_$@:%=$(E2E)/%_test.go)) && \
		$(VARIANTS) -v -parallel 4 $(FLAGS_$@) -run "$$run" $(E2E))

long-https: install-browsers
install-browsers:
	@scripts/needs.sh install WebKitWebDriver Xvfb certutil
	@! command -v npm >/dev/null || scripts/pagetest/install.sh

long-page: wasm build
	$(call step,a tab's memory and a long pause,SHOAL_TESTS=long scripts/pagetest/run.sh long.test.mjs,node npm chromium)
	$(call step,the true cost and all looks,SHOAL_TESTS=long scripts/pagetest/run.sh cost.test.mjs \
		story.test.mjs,node npm chromium)
	$(call step,a reload, \
		SHOAL_TESTS=long scripts/pagetest/run.sh --test-name-pattern=reload real.test.mjs,node npm chromium)

long-gguf:
	$(call step,exported models in llama.cpp,$(FULL) -v -run '^Test(Tokens)?InLlamaCpp$$' ./internal/modeldir -llama)
	$(call step,exported models in ollama,run=$(call tests,.,$(E2E)/export_test.go) && \
		$(VARIANTS) -v -run "$$run" $(E2E))

# One package at a time, because each real model takes gigabytes of memory.
REFERENCE := SHOAL_REFERENCE=1 $(FULL) -count=1 -p 1 -v
long-reference: reference
	$(call step,real models beside Python,$(REFERENCE) -run '^TestReference' $$(git grep -l '^func TestReference' \
		'*_test.go' ':!cmd/shoal/*' | xargs -n 1 dirname | sort -u | sed 's|^|./|'),python git)

# The command's tests on real models. long-reference-runs takes those that no other part does.
PICK_long-reference-hash  := -run '^TestReferenceOneHash'
PICK_long-reference-lora  := -run '^TestReferenceLoRA' -skip '^TestReferenceLoRADemo|OneHash/--qlora'
PICK_long-reference-qlora := -run '^TestReferenceLoRAOneHash/--qlora'
PICK_long-reference-demo  := -run '^TestReferenceLoRADemo'
PICK_long-reference-speeches := -run '^TestSpeechesBesidePeft'
PICK_long-reference-runs  := -run '^TestReference' -skip '^TestReference(OneHash|LoRA)'
$(REAL_RUNS): reference wasm
	$(call step,runs on real models: $(@:long-reference-%=%),$(REFERENCE) $(PICK_$@) $(E2E),python)

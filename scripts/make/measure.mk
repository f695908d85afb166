# make measure and make gpu-bundle, and the downloads of reference programs and models.

.PHONY: reference reference-large measure bench-python bench-npm gpu-bundle

# PAGE chooses another page for the tables, and ARGS passes further flags.
NEEDS_compute    := bench-python
NEEDS_models     := reference-large build
NEEDS_links      := reference
NEEDS_islands    := reference
NEEDS_ways       := reference
NEEDS_wire       := bench-python
NEEDS_mesh       := bench-python build
NEEDS_browser    := bench-npm
NEEDS_strategies := build
NEEDS_growth     := build
NEEDS_faults     := build
NEEDS_limits     := install-needs wasm build
measure: export SHOAL_TESTS := full
LIMITED := speed[.](Mark|Only)[(]t[)]|timed[(]t[)]
measure: $(NEEDS_$(WHAT))
ifeq ($(WHAT),numerics)
	go test -count=1 -run '^TestNumerics$$' -v ./integration -numerics
else ifeq ($(WHAT),limits)
	status=0; export SHOAL_MEASURE=1; \
	go test -count=1 -timeout 1h -v -run $(call tests,$(LIMITED),integration/*_test.go) ./integration -lies 50 \
		$(ARGS) || status=1; \
	SHOAL_TESTS=long go test -count=1 -timeout 3h -v -run $(call tests,$(LIMITED),$(E2E)/*_test.go) $(E2E) $(ARGS) || \
		status=1; \
	scripts/pagetest/run.sh --test-name-pattern='main thread' page.test.mjs || status=1; \
	scripts/needs.sh report; exit $$status
else ifeq ($(WHAT),islands)
	SHOAL_REFERENCE=1 go test -count=1 -run '^TestIslandsOnLinks' -timeout 3h -v $(E2E) -links $(ARGS)
else ifeq ($(WHAT),ways)
	SHOAL_REFERENCE=1 go test -count=1 -run '^TestWaysOnLinks' -timeout 3h -v $(E2E) -links $(ARGS)
else ifeq ($(WHAT),links)
	SHOAL_REFERENCE=1 go test -count=1 -run '^Test(SlowLink|PackingPays|LoRAOnSlowLink)$$' -timeout 3h -v $(E2E) \
		-links $(ARGS)
else
	$(call tool,measure) $(WHAT) $(if $(PAGE),-page $(PAGE)) $(ARGS)
endif

bench-python: install-needs
	scripts/venv.sh build/venv-bench scripts/measure/requirements.txt

# PyTorch, transformers and five real models: about 8 GB.
reference: install-needs
	$(call step,real models and their Python,scripts/venv.sh build/venv-reference scripts/reference/requirements.txt && \
		build/venv-reference/bin/python scripts/reference/download.py build/models,python)

# SmolLM2-1.7B-Instruct: 3.4 GB more.
reference-large: reference
	build/venv-reference/bin/python scripts/reference/download.py build/models large

bench-npm: install-needs
	cd scripts/measure/browser && npm ci --ignore-scripts --no-audit --no-fund --silent

# Built without cgo, so that it also runs on older systems. The overlay hides what make wasm has built, which the check
# doesn't need.
gpu-bundle: export CGO_ENABLED ?= 0
gpu-bundle:
	echo "{\"Replace\": {$$(printf '"%s": ""\n' wasm/web/dist/{build.mjs,shoal-*} | paste -sd, -)}}" >build/no-wasm.json
	go build -overlay build/no-wasm.json -ldflags='-s -w' -o build/gpu/ ./cmd/shoal
	go -C scripts build -ldflags='-s -w' -o ../build/gpu/ ./gpucheck
	go -C scripts test -c -ldflags='-s -w' -o ../build/gpu/gpucheck.test ./gpucheck
	tar -czf build/gpu-bundle.tar.gz --transform 's,^,gpu-check/,' build/gpu scripts/gpu-check.sh \
		scripts/gpucheck/torch_gpu.py scripts/internal/torch/*.py examples/small.yaml LICENSE
	@size=$$(wc -c <build/gpu-bundle.tar.gz); echo "build/gpu-bundle.tar.gz: $$((size >> 20)) MiB"; \
		[ $$size -le 40000000 ] || ! echo "the bundle is over its limit of 40 MB: see what has grown in build/gpu" >&2

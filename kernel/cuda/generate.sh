#!/bin/sh
# generate.sh compiles kernels/ to PTX and writes the hashes of the sources and the PTX to kernels.sum. It needs no CUDA
# SDK. generate.sh --check fails if these files don't match kernels.sum, or if the compiler is installed and produces
# different PTX. The output is reproducible only with the major version of clang set below.
#
# Files named *_sm90a.cu run only on that GPU generation and form one module. All other kernels form a second module.
# A third, for GPUs before sm_80, leaves out *_bf16.cu, which needs newer tensor cores.
set -eu
export LC_ALL=C # fixes the order of files
cd "$(dirname "$0")"
version=19
sources="generate.sh $(echo kernels/*.h kernels/*.cu)"
modules="kernels-sm60.ptx kernels-sm80.ptx kernels-sm90a.ptx"
sum() { if command -v sha256sum >/dev/null; then sha256sum "$@"; else shasum -a 256 "$@"; fi; }

if [ "${1:-}" = --check ]; then
	sum $sources $modules | cmp -s - kernels.sum || {
		echo "kernel/cuda: its kernels or PTX don't match kernels.sum: run kernel/cuda/generate.sh" >&2
		exit 1
	}
fi
clang=clang++-$version
if ! command -v $clang >/dev/null; then
	echo "kernel/cuda: rebuilding the PTX needs clang $version: apt-get install clang-$version" >&2
	[ "${1:-}" = --check ] && exit 0 # the hashes are right
	exit 1
fi

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

# units ARCHITECTURE prints a source that includes all files of that architecture's module.
units() {
	for f in kernels/*.cu; do
		case $f in *_sm90a.cu) of=sm90a ;; *_bf16.cu) of=sm80 ;; *) of="sm60 sm80" ;; esac
		case $of in *"$1"*) echo "#include \"$f\"" ;; esac
	done
}
# build ARCHITECTURE GPU PTX_VERSION compiles a module and stamps it with the hash of the sources.
build() {
	units "$1" | $clang -x cuda -std=c++17 -O3 -ffp-contract=off -fno-math-errno -nocudainc -nocudalib --cuda-device-only \
		--cuda-gpu-arch="$2" --cuda-feature="+ptx$3" -Wall -Wextra -Werror -Wno-unknown-cuda-version -I. -S -o "$tmp/ptx" -
	{
		echo "// Made by generate.sh from sources with SHA-256 $(cat $sources | sum | cut -d' ' -f1)"
		cat "$tmp/ptx"
	} >"$tmp/kernels-$1.ptx"
}
# exact FILE fails if a kernel might not compute exactly what its source says. The driver may fuse a product and a sum
# that lack .rn, .ftz flushes subnormals, and .approx and .full round incorrectly. Kernels named fast_* may approximate.
exact() {
	awk '
		/\.entry/ { kernel = $0; sub(/.*\.entry */, "", kernel); sub(/[( ].*/, "", kernel) }
		/[\t ](add|sub|mul|fma|mad)\.(ftz\.|sat\.)*f(32|64)/ { print kernel ": may be fused: " $0; bad = 1 }
		/[\t ][a-z0-9.]*\.(ftz|approx|full)\./ && kernel !~ /^fast_/ { print kernel ": not exact: " $0; bad = 1 }
		END { exit bad }' "$1" >&2
}

build sm60 sm_60 70
build sm80 sm_80 70
build sm90a sm_90a 80
for m in $modules; do
	exact "$tmp/$m"
	if [ "${1:-}" = --check ]; then
		cmp "$tmp/$m" "$m" || { echo "$m is out of date: run kernel/cuda/generate.sh" >&2; exit 1; }
	else
		cat "$tmp/$m" >"$m"
	fi
done
[ "${1:-}" = --check ] || sum $sources $modules >kernels.sum

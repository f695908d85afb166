#!/bin/sh
# What the tests need besides Go, and the list of what they left out for lack of it.
#
#   needs.sh install [THING..] installs what is missing, for root on Debian and in CI; does nothing elsewhere
#   needs.sh for STEP THING... succeeds if all the things are here, and otherwise lists the step as left out
#   needs.sh list              prints the list, and empties it
#   needs.sh report            the same, but in CI it is strict
#   needs.sh strict-report     also fails if the list has something that `install` should have brought
#
# The list is the file $SHOAL_LEFT_OUT. Each line has a thing, a tab, and a step or test. Go's tests add theirs through
# internal/testing/need.
set -eu

installed='cc g++ git python chromium firefox node npm clang qemu'
installed_for_root='ip tc nft pebble' # only root can make networks

# packages THING prints the Debian packages that bring a thing, or nothing if no package does.
packages() {
	case $1 in
	cc) echo gcc libc6-dev ;; # for the race detector
	g++ | git | chromium | npm | pebble) echo "$1" ;;
	python) echo python3-venv ;;
	firefox) echo firefox-esr ;;
	node) echo nodejs ;;
	clang) echo clang-19 lld-19 ;;
	qemu) echo qemu-user ;;
	ip | tc) echo iproute2 ;;
	nft) echo nftables ;;
	WebKitWebDriver) echo webkit2gtk-driver ;; # these three only for make long-https
	Xvfb) echo xvfb ;;
	certutil) echo libnss3-tools ;;
	systemd-analyze) echo systemd ;; # never installed unasked
	slurmd) echo slurmctld slurmd slurm-client ;; # never installed unasked, because these start services
	esac
}

any() {
	for program; do
		if command -v "$program" >/dev/null 2>&1; then return 0; fi
	done
	return 1
}

here() {
	case $1 in
	cc) any gcc clang ;;
	python) "${PYTHON:-python3}" -c 'import ensurepip, venv' 2>/dev/null ;;
	chromium) any "${CHROMIUM:-}" chromium chromium-browser google-chrome google-chrome-stable chrome ;;
	firefox) any "${FIREFOX:-}" firefox-esr firefox ;;
	clang) any clang-19 && any wasm-ld-19 ;;
	qemu) any qemu-aarch64 ;;
	Linux) [ "$(uname)" = Linux ] ;;
	*) any "$1" ;;
	esac
}

root() { [ "$(id -u)" = 0 ]; }
installs() { [ -n "${CI:-}" ] || { root && any apt-get; }; }
wanted() { if root; then echo "$installed $installed_for_root"; else echo "$installed"; fi; }

install() {
	missing=
	any go || missing=golang-go # any Go from 1.21 on downloads the version in go.mod by itself
	for thing in $(wanted) "$@"; do
		here "$thing" || missing="$missing $(packages "$thing")"
	done
	if [ -z "$missing" ] || ! installs || ! any apt-get; then return; fi
	sudo=
	root || sudo='sudo -n'
	$sudo apt-get update -q
	$sudo env DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends ca-certificates $missing
}

needed() {
	step=$1 status=0
	shift
	for thing; do
		if ! here "$thing"; then
			printf '%s\t%s\n' "$thing" "$step" >>"$SHOAL_LEFT_OUT"
			status=1
		fi
	done
	return $status
}

# cure THING says how to get a thing.
cure() {
	if [ -n "$(packages "$1")" ]; then
		echo "install it (Debian: apt-get install $(packages "$1"))"
	elif [ "$1" = root ]; then
		echo "run the tests as root"
	elif [ "$1" = page ]; then
		echo "run make wasm"
	elif [ "$1" = "Tiny Shakespeare" ]; then
		echo "set SHOAL_SHAKESPEARE to the absolute path of its input.txt"
	elif [ "$1" = playwright ]; then
		echo "run scripts/pagetest/install.sh"
	elif [ "$1" = ollama ]; then
		echo "install it (conda-forge: micromamba install 'ollama=*=cpu*')"
	elif [ "$1" = llama-tokenize ]; then
		echo "install llama.cpp (conda-forge: micromamba install 'llama.cpp=*=cpu*')"
	else
		echo "no package brings that; use another machine, or a privileged container"
	fi
}

report() {
	[ -s "$SHOAL_LEFT_OUT" ] || return 0
	echo "== left out"
	status=0
	while read -r thing; do
		echo "without $thing: $(cure "$thing")"
		sort -u "$SHOAL_LEFT_OUT" | awk -F '\t' -v thing="$thing" '
			$1 != thing { next }
			$2 !~ /^Test/ { print "    " $2; next }
			++tests <= 2 { names = names (tests > 1 ? ", " : "") $2 }
			END { if (tests) print "    " names (tests > 2 ? " and " tests - 2 " more" : "") }'
		case " $(wanted) " in *" $thing "*) status=1 ;; esac
	done <<-END
		$(cut -f 1 "$SHOAL_LEFT_OUT" | sort -u)
	END
	all=$(dirname "$SHOAL_LEFT_OUT")/left-out.txt
	sort -u "$SHOAL_LEFT_OUT" >"$all"
	rm "$SHOAL_LEFT_OUT"
	echo "The whole list is in ${all#"$PWD"/}."
	if [ "$1" = strict ] && [ $status = 1 ] && installs; then
		echo "== FAILED: for root on Debian, and in CI, nothing that can be installed may be missing" >&2
		exit 1
	fi
}

case ${1:-} in
install) shift && install "$@" ;;
for) shift && needed "$@" ;;
list) report lenient ;;
report) report "${CI:+strict}" ;;
strict-report) report strict ;;
*)
	echo "usage: needs.sh install [THING...] | for STEP THING... | list | report | strict-report" >&2
	exit 2
	;;
esac

#!/usr/bin/env bash
# Fetches packages of Debian or Ubuntu, and unpacks them without root.
: "${cache:?}"

readonly apt_state=$cache/apt

# with_package_list COMMAND…: runs a command that takes apt's options, with the first list of packages that works. That is
# the machine's, or else our own: a fresh container has none, and only root can update an outdated one.
with_package_list() {
  command -v apt-get >/dev/null && command -v dpkg >/dev/null || return 1
  mkdir -p "$apt_state"/{lists,archives}/partial
  # Container images turn apt's index (pkgcache) off, and each call would then parse the list for two seconds.
  local machine=(-o Dir::Cache::pkgcache="$apt_state/machine.bin")
  # Our list ignores what is installed: a version from a source that the machine no longer lists cannot be downloaded.
  local own=(-o Dir::State::lists="$apt_state/lists" -o Dir::Cache="$apt_state" -o Dir::Cache::pkgcache=own.bin
    -o Dir::State::status=/dev/null -o Debug::NoLocking=1 -o APT::Sandbox::User=)
  "$@" "${machine[@]}" || "$@" "${own[@]}" || { apt-get update -qq "${own[@]}" >&2 && "$@" "${own[@]}"; }
} 2>/dev/null

# unpack_debs FOLDER PACKAGE…: unpacks Debian packages below FOLDER. Nothing is installed or started.
unpack_debs() {
  local folder=$1 deb
  shift
  say "fetching Debian packages: $*"
  (
    cd "$folder" || exit 1
    with_package_list apt-get download -qq "$@" || exit 1
    for deb in *.deb; do
      dpkg -x "$deb" . || exit 1
      rm "$deb"
    done
  )
}

# take_programs FROM TO PROGRAM…: moves programs out of unpacked packages. Their folders differ between releases.
take_programs() {
  local from=$1 to=$2 program
  for program in "${@:3}"; do
    mv "$(find "$from" -type f -path "*bin/$program" -print -quit)" "$to/" || return 1
  done
}

# libraries_of PACKAGE: the Debian packages of the libraries that it needs, one per line. They are looked up because
# their names have an ABI number that differs between releases. The C library is left out: every machine has one, and
# two of them do not work together. Perl's libraries are left out, too, because only a package's scripts need them.
libraries_of() { with_package_list apt_depends "$1" | grep -E '^lib' | grep -vE '^lib(c6|gcc-s1)$|perl' | sort -u; }

# apt_depends PACKAGE OPTION…: prints the package and all its dependencies, direct and indirect, one per line.
apt_depends() {
  local found
  # apt also succeeds for a package of which it knows only the name. All packages that we fetch need some library.
  found=$(apt-cache depends --recurse --important "$@") && [[ $found == *lib* ]] && printf '%s\n' "$found"
}

# wrap_unpacked FOLDER NAME PROGRAM: writes FOLDER/NAME, which runs FOLDER/PROGRAM with the libraries unpacked in
# FOLDER.
wrap_unpacked() {
  write_script "$1/$2" <<WRAPPER
for folder in "\$here"/lib/*/ "\$here"/usr/lib/*/; do
  [ ! -d "\$folder" ] || LD_LIBRARY_PATH=\$folder\${LD_LIBRARY_PATH:+:\$LD_LIBRARY_PATH}
done
export LD_LIBRARY_PATH
exec "\$here/$3" "\$@"
WRAPPER
}

# ip and arping know only -V, haproxy only -v.
debian_program_works() { works "$1" || "$1" -V >/dev/null 2>&1 || "$1" -v >/dev/null 2>&1; }

# fill_debian_program FOLDER PROGRAM PACKAGE: writes FOLDER/PROGRAM.
fill_debian_program() {
  local folder=$1 program=$2 package=$3 libraries found
  mapfile -t libraries < <(libraries_of "$package")
  unpack_debs "$folder" "$package" "${libraries[@]}" || return 1
  found=$(cd "$folder" && find bin sbin usr/bin usr/sbin -name "$program" -type f 2>/dev/null | head -n 1) || true
  if [[ -z $found ]]; then return 1; fi
  wrap_unpacked "$folder" "$program" "$found"
  debian_program_works "$folder/$program"
}

# debian_program PROGRAM [PACKAGE]: prints a folder that has the program.
debian_program() { cached "$1-$(release)" fill_debian_program "$1" "${2:-$1}" || missing "$1${2:+ of $2}"; }

# debian_program_if_missing PROGRAM: prints such a folder, or nothing if the machine has the program.
debian_program_if_missing() { PATH=$PATH:/usr/sbin type -P "$1" >/dev/null || debian_program "$1"; }

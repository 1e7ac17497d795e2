#!/usr/bin/env bash
# Fetches Python packages, each set into a folder of its own.

# pip_install FOLDER REQUIREMENT…: installs Python packages into FOLDER, with the machine's pip or an unpacked one.
pip_install() {
  local folder=$1 wheel
  shift
  command -v python3 >/dev/null || return 1
  say "fetching Python packages: $*"
  local pip=(python3 -m pip)
  if ! "${pip[@]}" --version >/dev/null 2>&1; then
    mkdir -p "$folder" && unpack_debs "$folder" python3-pip-whl || return 1
    wheel=$(find "$folder/usr/share/python-wheels" -name 'pip-*.whl') || return 1
    pip=(env "PYTHONPATH=$wheel" python3 -m pip)
  fi
  "${pip[@]}" install --quiet --disable-pip-version-check --no-compile --no-warn-conflicts --root-user-action=ignore \
    --target "$folder" "$@"
}

# wrap_python FOLDER NAME: writes FOLDER/bin/NAME, which runs Python with the packages in FOLDER/python and those of the
# caller's PYTHONPATH.
wrap_python() {
  mkdir -p "$1/bin"
  write_script "$1/bin/$2" <<'WRAPPER'
PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=$here/../python${PYTHONPATH:+:$PYTHONPATH} exec python3 "$@"
WRAPPER
}

# fill_python FOLDER NAME REQUIREMENT…: writes FOLDER/bin/NAME, a Python with these packages.
fill_python() { pip_install "$1/python" "${@:3}" && wrap_python "$1" "$2"; }

#!/usr/bin/env bash
# Fetches packages of conda-forge with py-rattler, so that the machine needs no conda.
: "${root:?}"

readonly py_rattler=0.30.2

# unpack_conda FOLDER PACKAGE=VERSION…: unpacks packages of conda-forge in FOLDER/PACKAGE, without those that they need.
# unpack_conda FOLDER --installed-as PATH PACKAGE=VERSION…: with them, all in FOLDER, which will be moved to PATH.
unpack_conda() {
  local folder=$1 rattler
  shift
  rattler=$(cached "rattler-$py_rattler" pip_install "py-rattler==$py_rattler") || return 1
  say "fetching conda-forge packages: $*"
  PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=$rattler "$root/scripts/unpack-conda.py" "$folder" "$@"
}

# conda_program PROGRAM VERSION: prints a folder that has the program, from the package of the same name.
conda_program() { cached "$1-$2/$1/bin" unpack_conda "$1=$2" || missing "$1"; }

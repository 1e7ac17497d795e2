#!/usr/bin/env bash
# The tools that pack and publish a release.

readonly crane=0.21.6
readonly packaging_programs=(cargo-deb@3.8.0 cargo-cyclonedx@0.5.10)
readonly wheel_packages=(flit_core==4.2.0 pip==26.3.1 twine==7.0.0 wheel==0.48.0)

find_crane() { conda_program crane "$crane"; }

find_packaging() {
  cached "packaging-$(digest <<<"${packaging_programs[*]}")/bin" build_crates "${packaging_programs[@]}"
}

# Some packages that twine needs are compiled for one version of Python.
find_wheel() {
  cached "wheel-$(digest <<<"${wheel_packages[*]} $(python3 --version)")/bin" fill_python wheel-python "${wheel_packages[@]}" ||
    missing "Python 3.10 or newer with ${wheel_packages[*]}"
}

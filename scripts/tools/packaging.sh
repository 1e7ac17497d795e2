#!/usr/bin/env bash
# The tools that pack and publish a release.
: "${root:?}"

readonly crane=0.21.6
readonly audit_info=0.5.4
readonly packaging_programs=(cargo-deb@3.8.0 cargo-cyclonedx@0.5.10)
readonly wheel_packages=(flit_core==4.2.0 pip==26.3.1 twine==7.0.0 wheel==0.48.0)

find_crane() { conda_program crane "$crane"; }

# The Dockerfile needs the same version, and gets only that script.
find_auditable() {
  local crate
  crate=$("$root/scripts/static-build.sh" auditable)
  cached "${crate/@/-}/bin" build_crates "$crate"
}

find_audit_info() { cached "rust-audit-info-$audit_info/bin" build_crates "rust-audit-info@$audit_info"; }

find_packaging() {
  cached "packaging-$(digest <<<"${packaging_programs[*]}")/bin" build_crates "${packaging_programs[@]}"
}

# Some packages that twine needs are compiled for one version of Python.
find_wheel() {
  cached "wheel-$(digest <<<"${wheel_packages[*]} $(python3 --version)")/bin" fill_python wheel-python "${wheel_packages[@]}" ||
    missing "Python with ${wheel_packages[*]}"
}

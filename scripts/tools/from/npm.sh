#!/usr/bin/env bash
# Fetches npm packages with the machine's Node.js.
: "${root:?}"

# npm_install FOLDER PACKAGE: installs what the package in the folder PACKAGE needs into FOLDER/node_modules. Our own
# package is left out: it is used from the checkout.
npm_install() (
  type -P npm >/dev/null || die "there is no npm: install Node.js 26 or newer"
  cp "$2"/package*.json "$1/" && cd "$1" || exit 1
  say "fetching the npm packages of ${2#"$root"/}"
  npm pkg delete dependencies.bellwether-client &&
    npm install --include=dev --engine-strict --ignore-scripts --no-audit --no-fund --loglevel=error
)

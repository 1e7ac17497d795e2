apiVersion: v2
name: all
description: An umbrella chart for `stale_results` in scripts/lint_charts.py, in which each use of the templates has another election
version: 1.0.0
dependencies:
  - {name: bellwether, version: "*", alias: a}
  - {name: bellwether, version: "*", alias: b}
  - {name: bellwether-lib, version: "*", alias: library}

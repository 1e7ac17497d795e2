apiVersion: v2
name: shop
description: An example application that uses bellwether-lib for leader election
version: 1.4.0
appVersion: "2.1"
dependencies:
  - name: bellwether-lib
    version: ">=0.7.0 <0.8.0"
    # A folder in this example. In your chart, use a registry or a chart repository.
    repository: file://../..
    # Makes the library's values, with their defaults and their schema, available as `.Values.bellwether`.
    alias: bellwether

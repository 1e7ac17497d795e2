#!/usr/bin/env bash
# The runtimes and frameworks with which the client libraries and examples/recipes are tested.
: "${root:?}" "${cache:?}"

readonly redis=8.8.0
readonly recipes=$root/examples/recipes

find_node_tools() {
  cached "node-tools-$(cat "$root"/clients/node/package*.json | digest)/node_modules" npm_install "$root/clients/node"
}

find_redis_server() { conda_program redis-server "$redis"; }

# Our own package is left out: it is used from the checkout.
recipe_requirements() {
  sed 's/ *#.*//; /^$/d; /^bellwether-client/d' {"$recipes"/*,"$root"/clients/python/tests/libraries}/requirements.txt | sort -u
}

fill_recipes() {
  local folder=$1 requirements
  mapfile -t requirements < <(recipe_requirements)
  fill_python "$folder" recipes-python "${requirements[@]}" || return 1
  # Otherwise each process of each test would compile the libraries again.
  python3 -m compileall -qq "$folder/python"
  npm_install "$folder" "$recipes/node-cron"
}

find_recipes() {
  local key
  key=$({ python3 -V && recipe_requirements && cat "$recipes"/node-cron/package*.json; } | digest) || return 1
  # Go fetches at each call, because its cache can be emptied without ours.
  # Without Go, only the test of that recipe fails.
  GOWORK=off go -C "$recipes/robfig-cron" mod download || say "scripts/tools.sh: Go could not fetch robfig/cron"
  cached "recipes-$key" fill_recipes
}

#!/usr/bin/env bash
# Lints and builds the programs of this folder, and installs Home Assistant. All output goes into the cache.
# `build.sh go rust` does only these parts.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
output=${XDG_CACHE_HOME:-$HOME/.cache}/emqttd/libraries

environment() { # name: makes a virtual environment with exactly the packages of requirements.txt
  uv venv -q --allow-existing --no-python-downloads --python 3.14 "$output/$1"
  uv pip sync -q --python "$output/$1" requirements.txt
}

[ $# -gt 0 ] || set -- java go rust python home-assistant
for part; do
  echo "== $part"
  cd "$here/$part"
  case $part in
    java)
      rm -rf "$output/java"
      mvn -B -q -Doutput="$output/java" dependency:copy-dependencies checkstyle:check
      javac -Xlint:all -Werror -cp "$output/java/dependency/*" -d "$output/java/classes" ./*.java
      ;;
    go)
      gofmt -d . | (! grep .)
      CGO_ENABLED=0 go vet
      CGO_ENABLED=0 go build -buildvcs=false -o "$output/go/client"
      ;;
    rust)
      cargo fmt --check
      cargo clippy -q --locked --target-dir "$output/rust" -- --deny warnings
      cargo build -q --locked --target-dir "$output/rust"
      ;;
    python)
      environment python
      "$output/python/bin/ruff" check -q --no-cache
      "$output/python/bin/ruff" format -q --no-cache --diff
      ;;
    home-assistant) environment home-assistant ;;
  esac
done

#!/bin/sh
# Runs a command in a root of its own. Pod.ts calls it in new namespaces for mounts and processes.
# Usage: container.sh ROOT WORKDIR [SOURCE TARGET]... -- COMMAND...
set -eu
root=$1 workdir=$2
shift 2

bind() {
  if [ -d "$1" ]; then mkdir -p "$root$2"; else touch "$root$2"; fi
  mount --rbind "$1" "$root$2"
}

# The libraries of this machine stand in for those of the image.
for folder in /usr /bin /lib /lib64 /dev; do
  if [ -e "$folder" ]; then bind "$folder" "$folder"; fi
done
mkdir -p "$root/proc"
mount -t proc proc "$root/proc"
while [ "$1" != -- ]; do
  bind "$1" "$2"
  shift 2
done
shift
exec unshare --root="$root" --wd="$workdir" "$@"

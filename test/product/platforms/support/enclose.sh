#!/usr/bin/env bash
# Makes an enclosure for systemd or Podman: namespaces for processes, mounts, the network and cgroups. It prints the id
# of its first process, and lives until its standard input ends. `enclose.sh enter ID COMMAND...` runs a command in it.
# Invariant: then no process, mount or cgroup is left, also if the test was killed.
set -euo pipefail

if [ "${1:-}" = inside ]; then
  # New mounts show only the cgroups of the enclosure.
  umount --recursive --lazy /sys/fs/cgroup
  if [ "$2" = . ]; then
    mount -t cgroup2 cgroup2 /sys/fs/cgroup
  else
    mount -t tmpfs -o mode=755 tmpfs /sys/fs/cgroup
    for tree in "${@:2}"; do
      case $tree in
        unified) options=(-t cgroup2) ;;
        systemd) options=(-t cgroup -o "none,name=systemd") ;;
        *) options=(-t cgroup -o "$tree") ;;
      esac
      mount --mkdir "${options[@]}" cgroup "/sys/fs/cgroup/$tree"
    done
  fi
  mount -t tmpfs -o mode=755 tmpfs /run
  ip link set lo up
  echo ready
  # As process 1, the shell also reaps orphans.
  cat >/dev/null
  exit
fi

trees=(.)
[ -e /sys/fs/cgroup/cgroup.controllers ] || trees=(unified systemd devices freezer pids)
groups_of() { # process
  for tree in "${trees[@]}"; do
    case $tree in . | unified) controller= ;; systemd) controller=name=systemd ;; *) controller=$tree ;; esac
    echo "/sys/fs/cgroup/$tree$(sed -n "s/^[0-9]*:$controller://p" "/proc/$1/cgroup")"
  done
}

if [ "${1:-}" = enter ]; then
  for group in $(groups_of "$2"); do echo $$ >"$group/cgroup.procs"; done
  exec nsenter --all --target "$2" --wdns="$PWD" "${@:3}"
fi

mapfile -t groups < <(groups_of $$ | sed "s|\$|/emqttd-test-$$|")
trap 'find "${groups[@]}" -depth -type d -delete' EXIT
# With this trap, the shell waits for the enclosure before it removes the cgroups.
trap : HUP INT TERM
mkdir "${groups[@]}"

(
  for group in "${groups[@]}"; do echo "$BASHPID" >"$group/cgroup.procs"; done
  exec unshare --pid --fork --kill-child --mount-proc --net --ipc --uts --cgroup "$0" inside "${trees[@]}"
) | { read -r _ && pgrep --parent "$(pgrep --parent $$ --exact unshare)"; }

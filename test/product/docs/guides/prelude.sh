# shellcheck shell=bash
# The start of the reader's shell (Guide.ts), and the functions that a page can call in `<!-- test: ... -->`.
ip link set lo up && mount --bind "$GUIDE_OWN/hosts" /etc/hosts || exit
set -o pipefail

# Runs a file until its first failure, and prints its status.
step() {
  until_failure "$1" </dev/null >"$1.out" 2>&1
  echo $?
  trap - ERR
}

until_failure() {
  trap 'return' ERR
  # shellcheck source=/dev/null
  source "$1"
}

# Repeats a command until it succeeds. The limit ends only a test that hangs.
eventually() {
  local end=$((SECONDS + 300))
  until "$@"; do
    [ $SECONDS -lt $end ] || return 1
    sleep 0.2
  done
}

has_output() {
  output=$(eval "$2" 2>&1)
  [[ $output == *"$1"* ]]
}

# prints TEXT COMMAND: repeats the command until its output contains the text.
prints() {
  local output status=0
  eventually has_output "$@" || status=1
  printf '%s\n' "$output"
  [ $status = 0 ] || echo "expected: $1"
  return $status
}

# stop_broker [SIGNAL [DATA]]: stops the broker that was started in this folder, with this value of --data.
stop_broker() { emqttd --guide-stop "${1:-TERM}" ${2:+--data "$2"}; }

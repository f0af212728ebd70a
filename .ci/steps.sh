# The steps that .ci/run and .ci/full share. Each script ends with `finish`, whose last line is "N passed, N failed".
# shellcheck shell=bash
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit 1

# With this, Bun refuses a forgotten `test.only`, which would hide the other tests of its file.
export CI=true

scratch=$(mktemp -d /tmp/mufakat-ci.XXXXXX)
service_policy=/usr/sbin/policy-rc.d
dockerd_pid=
install_pid=
failed_checks=()
passed=0
failed=0
skipped=0

say() { printf '\n-- %s\n' "$*"; }

# Debian starts the service of each package that it installs, unless this policy forbids it.
forbid_services() {
  [ ! -e "$service_policy" ] || return 0
  printf '#!/bin/sh\nexit 101\n' >"$scratch/policy" && chmod +x "$scratch/policy" && ln -sf "$scratch/policy" "$service_policy"
}

allow_services() {
  [ "$(readlink "$service_policy")" != "$scratch/policy" ] || rm -f "$service_policy"
}

cleanup() {
  # Ending apt-get midway would leave the machine's packages broken.
  [ -z "$install_pid" ] || wait "$install_pid"
  # After a signal, the current step still runs. Otherwise the only child is the Docker daemon.
  pkill -P $$
  wait
  # The daemon leaves this mounted once a container has used the host's network.
  umount "$scratch/exec/netns/default" 2>/dev/null
  allow_services
  rm -rf "$scratch"
}
trap cleanup EXIT

finish() {
  local failure
  trap - EXIT
  cleanup
  echo
  for failure in "${failed_checks[@]}"; do echo "FAILED $failure"; done
  failed=$((failed + ${#failed_checks[@]}))
  [ "$skipped" = 0 ] || echo "$skipped skipped; each suite ends with the reasons."
  [ "$failed" = 0 ] || [ -z "${after_failure:-}" ] || echo "$after_failure"
  echo "The run took $((SECONDS / 60)) min $((SECONDS % 60)) s."
  echo "$passed passed, $failed failed"
  exit $((failed > 0))
}

check() {
  say "$*"
  "$@" </dev/null && return 0
  failed_checks+=("$*")
  return 1
}

# Runs a command that ends with the test runner's sum, and adds that to the total.
run_tests() {
  local status summary failures
  say "$*"
  "$@" </dev/null 2>&1 | tee "$scratch/test.log"
  status=${PIPESTATUS[0]}
  summary=$(grep -E '^[0-9]+ passed, [0-9]+ failed' "$scratch/test.log" | tail -n 1)
  [[ $summary =~ ^([0-9]+)\ passed,\ ([0-9]+)\ failed(,\ ([0-9]+)\ skipped)?$ ]]
  failures=${BASH_REMATCH[2]:-0}
  passed=$((passed + ${BASH_REMATCH[1]:-0}))
  failed=$((failed + failures))
  skipped=$((skipped + ${BASH_REMATCH[4]:-0}))
  if [ "$status" != 0 ] && [ "$failures" = 0 ]; then failed_checks+=("$*"); fi
}

is_installed() {
  case $1 in
    ensurepip) python3 -c "import ensurepip" 2>/dev/null ;;
    initdb) command -v initdb >/dev/null || compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null ;;
    /*) [ -e "$1" ] ;;
    *) command -v "$1" >/dev/null ;;
  esac
}

# Installs the Debian package of each missing program. An argument is PROGRAM=PACKAGE, PATH=PACKAGE, or one name for both.
install_from_debian() {
  local need missing=() status=0
  for need in "$@"; do is_installed "${need%=*}" || missing+=("${need#*=}"); done
  [ ${#missing[@]} -gt 0 ] || return 0
  if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
    echo "cannot install without root and apt-get: ${missing[*]}"
    return 1
  fi
  echo "apt-get install ${missing[*]}"
  export DEBIAN_FRONTEND=noninteractive
  forbid_services
  if ! { apt-get update -qq && apt-get install -y -qq --no-install-recommends "${missing[@]}"; } >"$scratch/apt.log" 2>&1; then
    tail -n 20 "$scratch/apt.log"
    echo "could not be installed: ${missing[*]}"
    status=1
  fi
  allow_services
  return $status
}

# Installs the package $2 from conda-forge into the folder $1 of the scratch folder.
install_from_conda() {
  if ! command -v micromamba >/dev/null; then
    echo "cannot install without micromamba: $2"
    return 1
  fi
  micromamba create -y -q -r "$scratch/mamba" -p "$scratch/$1" -c conda-forge "$2" >"$scratch/mamba.log" 2>&1 && return 0
  echo "$2 could not be installed: $(tail -n 1 "$scratch/mamba.log")"
  return 1
}

# Puts the program $1 of the package $2 on the PATH, and nothing else: Valkey's package also has a `redis-server`.
add_conda_program() {
  command -v "$1" >/dev/null && return 0
  install_from_conda "$1" "$2" && mkdir -p "$scratch/bin" && ln -s "$scratch/$1/bin/$1" "$scratch/bin/"
}

# What the static checks, `npm test` and the gate's tier use.
install_gate_programs() {
  local status=0
  install_from_debian dockerd=docker.io redis-server openssl mkfs.btrfs=btrfs-progs ensurepip=python3-venv \
    systemd-analyze=systemd age rclone "$@" || status=1
  # A new rule in a later version would fail an unchanged commit.
  add_conda_program actionlint actionlint=1.7.12 || status=1
  return $status
}

# Runs the function $1 beside `npm ci` and the static checks.
begin_installation() {
  "$1" </dev/null >"$scratch/install.log" 2>&1 &
  install_pid=$!
  export PATH="$PATH:$scratch/bin"
}

# Unless Docker already runs, starts a daemon that keeps its socket and images in the scratch folder.
start_docker() {
  local driver
  command -v docker >/dev/null && docker info >/dev/null 2>&1 && return 0
  command -v dockerd >/dev/null && command -v docker >/dev/null && [ "$(id -u)" = 0 ] || return 0
  for driver in overlay2 vfs; do
    dockerd --storage-driver "$driver" --data-root "$scratch/docker" --exec-root "$scratch/exec" \
      --pidfile "$scratch/docker.pid" --host "unix://$scratch/docker.sock" </dev/null >"$scratch/dockerd.log" 2>&1 &
    dockerd_pid=$!
    for _ in $(seq 300); do
      if docker --host "unix://$scratch/docker.sock" info >/dev/null 2>&1; then
        export DOCKER_HOST="unix://$scratch/docker.sock"
        say "dockerd runs with storage driver $driver"
        return 0
      fi
      kill -0 "$dockerd_pid" 2>/dev/null || break
      sleep 0.2
    done
    kill "$dockerd_pid" 2>/dev/null
    wait "$dockerd_pid" 2>/dev/null
  done
  say "no Docker daemon can be started here"
  tail -n 5 "$scratch/dockerd.log"
}

# Runs all static checks, and ends the run if one has failed. Sets `is_complete` to whether every program was installed.
# The checks end before the tests begin, because they would starve the nodes under test.
check_statically() {
  local name
  for name in typecheck lint format:check unused build; do check npm run "$name"; done
  [ ${#failed_checks[@]} = 0 ] || finish
  say "the programs that tests need"
  if wait "$install_pid"; then is_complete=true; else is_complete=false; fi
  install_pid=
  cat "$scratch/install.log"
  # This runs ruff and mypy, and needs the installed Python.
  check npm run python || finish
}

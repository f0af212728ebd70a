#!/bin/sh
# The `mufakat` command of the npm package. It execs the program, so signals, nohup and exit codes work normally. A
# Node launcher would not do: Node resets the signals that nohup ignores.

self=$0
while [ -L "$self" ]; do
  target=$(readlink "$self")
  case $target in
    /*) self=$target ;;
    *) self=${self%/*}/$target ;;
  esac
done
folder=$(CDPATH='' cd "${self%/*}" && pwd -P) || exit 78
package=${folder%/deploy/npm}

# Prints the path of an executable in an installed package, searching node_modules here and in parent directories.
installed() {
  at=$package
  while :; do
    if [ -x "$at/node_modules/$1" ]; then
      printf '%s\n' "$at/node_modules/$1"
      return 0
    fi
    [ -n "$at" ] || return 1
    at=${at%/*}
  done
}

unsupported() {
  echo "mufakat: this package has no runtime for $(uname -s) on $(uname -m). The commands need Linux, macOS or Windows, on x64 or arm64." >&2
  exit 78
}

# If uname is not on the PATH, the empty answers select Linux on x64.
machine=$(uname -m)
case $(uname -s) in
  Linux | '') system=linux ;;
  Darwin)
    system=darwin
    # There Bun would upload a report if it crashed.
    export BUN_ENABLE_CRASH_REPORTING="${BUN_ENABLE_CRASH_REPORTING:-0}"
    # Under Rosetta, uname reports an Intel processor.
    [ "$(PATH=$PATH:/usr/sbin sysctl -n sysctl.proc_translated 2>/dev/null)" = 1 ] && machine=arm64
    ;;
  MINGW* | MSYS* | CYGWIN*) exec node "$(cygpath -w "$folder/mufakat-windows.mjs")" "$@" ;;
  *) unsupported ;;
esac
case $machine in
  arm64 | aarch64) executables=$system-arm64 runtimes=$system-aarch64 ;;
  x86_64 | '') executables=$system-x64 runtimes=$system-x64 ;;
  *) unsupported ;;
esac
wanted=@oven/bun-$runtimes
# npm installs the runtime for Node's architecture, and Node may run under Rosetta.
[ $runtimes = darwin-aarch64 ] && runtimes="$runtimes darwin-x64"
if [ $system = linux ]; then
  # Some installers add packages for both C libraries. Prefer glibc if its loader exists.
  if ls /lib*/ld-linux* >/dev/null 2>&1; then
    executables="$executables $executables-musl" runtimes="$runtimes $runtimes-musl"
  else
    executables="$executables-musl $executables" runtimes="$runtimes-musl $runtimes" wanted=$wanted-musl
  fi
fi

# Prefer an installed executable; otherwise run this package's program with Bun.
for name in $executables; do
  executable=$(installed "@mufakat/$name/mufakat") && exec "$executable" "$@"
done
program=$package/dist/npm/main.js
[ -e "$package/src/main.ts" ] && program=$package/src/main.ts
if [ ! -e "$program" ]; then
  echo "mufakat: this package was installed from git without its install scripts: install it again with --ignore-scripts=false." >&2
  exit 78
fi
paths=
for name in $runtimes; do paths="$paths @oven/bun-$name/bin/bun"; done
# If the `bun` package is also installed, it has moved the binary out of the platform package.
for path in $paths bun/bin/bun.exe; do
  # Ignore .env and bunfig.toml in the working directory: they belong to another program.
  bun=$(installed "$path") && exec "$bun" --no-env-file --config=/dev/null "$program" "$@"
done

echo "mufakat: the optional package $wanted is not installed, but provides the runtime: reinstall mufakat on this system without --omit=optional, from a registry that has it." >&2
exit 78

import { spawnSync } from "node:child_process";

/**
 * Mounts `$1` onto itself, makes every other mount read-only, and runs the remaining arguments in `$1`. The mounts
 * belong to a new namespace, so no other process sees them.
 */
const SCRIPT = `
set -e
data=$1
shift
mount --bind "$data" "$data"
for path in $(findmnt --raw --noheadings --output TARGET | sort -u); do
  [ "$path" = "$data" ] || mount -o remount,bind,ro "$path" 2>/dev/null || true
done
for path in / "\${TMPDIR:-/tmp}" /var/tmp /dev/shm "$HOME" "$data/.."; do
  if [ -w "$path" ]; then echo "$path is still writable" >&2; exit 99; fi
done
cd "$data"
exec "$@"
`;

/** The start of a command that runs as in a hardened container: `data` is a mount point, and all else is read-only. */
export function onlyWritable(data: string): string[] {
  return ["unshare", "--mount", "--propagation", "private", "sh", "-c", SCRIPT, "sh", data];
}

export function hasMountNamespaces(): boolean {
  return spawnSync("unshare", ["--mount", "--propagation", "private", "findmnt"]).status === 0;
}

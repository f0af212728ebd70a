#!/bin/sh
# Builds a stand-in for Node's slim image from the host's Node and npm, for use when the public one cannot be pulled.
# Usage: node-image.sh NAME
#
# Like the public image, it has no git and no compiler. Its npm uses the host's registry and CAs, but no credentials.
set -eu

name=${1:?usage: node-image.sh NAME}
tree=$(mktemp -d)
trap 'rm -rf "$tree"' EXIT
chmod 755 "$tree"
mkdir -p "$tree/usr/bin" "$tree/usr/lib" "$tree/usr/local/bin" "$tree/etc" "$tree/root" "$tree/tmp"
ln -s usr/bin "$tree/bin"
for program in node sh env chown flock mkdir rm touch; do
  path=$(readlink -f "$(command -v "$program")")
  # A program keeps its path, because it may find its libraries relative to that.
  for file in "$path" $(ldd "$path" | grep -o '/[^ ]*'); do cp -L --parents "$(realpath -s "$file")" "$tree"; done
  [ -e "$tree/usr/bin/$program" ] || ln -s "$path" "$tree/usr/bin/$program"
done
# The loader finds a library outside its default folders only through this cache.
cp /etc/ld.so.cache "$tree/etc/"
cp -RL "$(dirname "$(readlink -f "$(command -v npm)")")/.." "$tree/usr/lib/npm"
ln -s ../lib/npm/bin/npm-cli.js "$tree/usr/bin/npm"

echo "registry=$(npm config get registry)" >"$tree/root/.npmrc"
authorities=$(npm config get cafile)
[ -f "$authorities" ] || authorities=${NODE_EXTRA_CA_CERTS:-}
if [ -f "$authorities" ]; then
  cp -L "$authorities" "$tree/etc/npm-ca.pem"
  echo cafile=/etc/npm-ca.pem >>"$tree/root/.npmrc"
fi

printf 'root:x:0:0::/root:/bin/sh\nnode:x:1000:1000::/home/node:/bin/sh\n' >"$tree/etc/passwd"
printf 'root:x:0:\nnode:x:1000:\n' >"$tree/etc/group"
printf 'hosts: files dns\n' >"$tree/etc/nsswitch.conf"
chmod 1777 "$tree/tmp"
tar -C "$tree" -c . | docker import -c 'ENV PATH=/usr/local/bin:/usr/bin' - "$name" >/dev/null

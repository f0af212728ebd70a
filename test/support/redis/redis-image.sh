#!/bin/sh
# Builds a Redis image from Debian's packages, for use when the public one cannot be pulled.
# Usage: redis-image.sh NAME
set -eu

name=${1:?usage: redis-image.sh NAME}
tree=$(mktemp -d)
packages=$(mktemp -d)
trap 'rm -rf "$tree" "$packages"' EXIT
chmod 755 "$packages"

(cd "$packages" && apt-get download -q redis-server redis-tools busybox-static >/dev/null 2>&1)
for package in "$packages"/*.deb; do dpkg -x "$package" "$packages/files"; done
mkdir -p "$tree/bin" "$tree/usr/bin" "$tree/tmp" "$tree/data" "$tree/etc"
# In Debian's packages, redis-server is a link to redis-check-rdb.
cp -L "$packages/files/usr/bin/redis-check-rdb" "$tree/usr/bin/redis-server"
cp -L "$packages/files/usr/bin/redis-cli" "$tree/usr/bin/"
cp "$packages/files/bin/busybox" "$tree/bin/"
for program in "$tree"/usr/bin/*; do ldd "$program" | grep -o '/[^ ]*'; done | sort -u | while read -r library; do
  mkdir -p "$tree$(dirname "$library")"
  cp -L "$library" "$tree$library"
done
# The loader finds a library outside its default folders only through this cache.
cp /etc/ld.so.cache "$tree/etc/"
for applet in $("$tree/bin/busybox" --list); do
  [ -e "$tree/bin/$applet" ] || ln -s busybox "$tree/bin/$applet"
done
echo 'root:x:0:0::/:/bin/sh' >"$tree/etc/passwd"
chmod 1777 "$tree/tmp"
tar -C "$tree" -c . | docker import -c 'CMD ["redis-server", "--protected-mode", "no"]' -c 'ENV PATH=/usr/bin:/bin' \
  -c 'WORKDIR /data' -c 'EXPOSE 6379' - "$name" >/dev/null

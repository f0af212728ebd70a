#!/bin/sh
# Builds a base image for the executable from the host's glibc, for use when no public one can be pulled.
# Usage: glibc-base-image.sh NAME [MACHINE]
# For another MACHINE than `uname -m`, it takes Debian's cross library, such as libc6-arm64-cross.
#
# Bun's executables need the C library and nothing else, so the image holds that, the resolver's parts, certificates,
# an unprivileged user and a writable directory. These are the parts of distroless/base-nossl-debian13 that we use.
set -eu

name=${1:?usage: glibc-base-image.sh NAME}
machine=${2:-$(uname -m)}
case $machine in
  x86_64) architecture=amd64 loader=lib64/ld-linux-x86-64.so.2 ;;
  aarch64) architecture=arm64 loader=lib/ld-linux-aarch64.so.1 ;;
  *) echo "glibc-base-image.sh does not support $machine" >&2 && exit 1 ;;
esac
triplet=$machine-linux-gnu
if [ "$machine" = "$(uname -m)" ]; then libraries=/lib/$triplet; else libraries=/usr/$triplet/lib; fi

work=$(mktemp -d)
tree=$work/tree
trap 'rm -rf "$work"' EXIT
mkdir -p "$tree/usr/${loader%/*}" "$tree/usr/lib/$triplet" "$tree/etc/ssl/certs" "$tree/tmp" "$tree/home/nonroot"
# As in Debian 13, /lib and /lib64 are links into /usr, and the loader is a link into the library directory.
(cd "$tree" && ln -s usr/lib* .)
ln -s "../lib/$triplet/${loader#*/}" "$tree/usr/$loader"
for library in "${loader#*/}" libc.so.6 libm.so.6 libdl.so.2 libpthread.so.0 librt.so.1 libresolv.so.2 libnss_files.so.2 libnss_dns.so.2; do
  cp -L "$libraries/$library" "$tree/usr/lib/$triplet/"
done
[ ! -e /etc/ssl/certs/ca-certificates.crt ] || cp -L /etc/ssl/certs/ca-certificates.crt "$tree/etc/ssl/certs/"
printf 'root:x:0:0::/:/x\nnonroot:x:65532:65532::/home/nonroot:/x\n' >"$tree/etc/passwd"
printf 'hosts: files dns\n' >"$tree/etc/nsswitch.conf"
chmod 1777 "$tree/tmp"
chown 65532:65532 "$tree/home/nonroot"

# `docker import` of Docker 20.10 ignores the architecture, so write the archive that `docker load` reads.
cd "$work"
tar -C tree -cf layer.tar .
printf '{"os":"linux","architecture":"%s","config":{},"history":[{}],"rootfs":{"type":"layers","diff_ids":["sha256:%s"]}}' \
  "$architecture" "$(sha256sum layer.tar | cut -d' ' -f1)" >config.json
printf '[{"Config":"config.json","RepoTags":["%s:latest"],"Layers":["layer.tar"]}]' "$name" >manifest.json
tar -c manifest.json config.json layer.tar | docker load >/dev/null

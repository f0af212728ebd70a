# The executable and the C library that it needs, nothing else: no shell, no packages.
#
#   npm ci && npm run image        builds the executable, then this image, as mufakat:latest
#
# A plain `docker build` copies dist/mufakat as it is, so that must be a Linux executable of the image's architecture.
#
# BASE is any Debian image with glibc. It supplies the C library, the resolver settings and an empty home directory.
ARG BASE=gcr.io/distroless/base-nossl-debian13

FROM ${BASE} AS base

FROM scratch
ARG VERSION
ARG COMMIT
LABEL org.opencontainers.image.title="mufakat" \
  org.opencontainers.image.description="Locks, queues, jobs, stores, a coherent cache and a ledger in one cluster" \
  org.opencontainers.image.licenses="MIT" \
  org.opencontainers.image.version="${VERSION}" \
  org.opencontainers.image.revision="${COMMIT}"

# The loader's path depends on the architecture. Libraries are always found in /lib.
# Debian 13 has these files in /usr/lib, and older bases in /lib. Not every builder's wildcards follow the link between them.
COPY --from=base /usr/lib/*-linux-gnu/ld-linux-*.so.* /lib/*-linux-gnu/ld-linux-*.so.* /lib64/
COPY --from=base /usr/lib/*-linux-gnu/ld-linux-*.so.* /lib/*-linux-gnu/ld-linux-*.so.* \
  /usr/lib/*-linux-gnu/libc.so.6 /lib/*-linux-gnu/libc.so.6 \
  /usr/lib/*-linux-gnu/libm.so.6 /lib/*-linux-gnu/libm.so.6 \
  /usr/lib/*-linux-gnu/libdl.so.2 /lib/*-linux-gnu/libdl.so.2 \
  /usr/lib/*-linux-gnu/libpthread.so.0 /lib/*-linux-gnu/libpthread.so.0 \
  /usr/lib/*-linux-gnu/libresolv.so.2 /lib/*-linux-gnu/libresolv.so.2 \
  /lib/
COPY --from=base /etc/nsswitch.conf /etc/passwd /etc/
COPY --from=base --chown=65532:65532 /home/nonroot /var/lib/mufakat
COPY dist/mufakat /usr/local/bin/mufakat

# A node writes only to this directory, so the root file system can be read-only.
USER 65532:65532
WORKDIR /var/lib/mufakat
VOLUME /var/lib/mufakat
# `[::]` also accepts IPv4, and falls back to IPv4 on hosts without IPv6.
ENV PATH=/usr/local/bin \
  MUFAKAT_DATA=/var/lib/mufakat \
  MUFAKAT_LISTEN=[::]:8001 \
  MUFAKAT_PEER_LISTEN=[::]:9001
# Spreads the JIT compiler's work over the first minutes of load. Bun's default is 64000.
ENV BUN_JSC_thresholdForFTLOptimizeAfterWarmUp=500000
EXPOSE 8001 9001
# Generous limits: a failed check can get the node killed, and it may only be busy or replaying a long log.
HEALTHCHECK --interval=5s --timeout=10s --start-period=60s --retries=5 CMD ["mufakat", "healthcheck"]
ENTRYPOINT ["mufakat"]
CMD ["serve"]

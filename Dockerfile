# Builds the kubesup image, or the demo image with --target demo. `make image` builds both without a Docker daemon.
# To add kubesup to your own image:
#
#   COPY --from=kubesup /bin/kubesup /bin/kubesup
#
# RUST_IMAGE must be a Debian image with Rust, GNU Make, a C compiler and the static C library.
ARG RUST_IMAGE=docker.io/library/rust:1-bookworm
FROM ${RUST_IMAGE} AS build
WORKDIR /src
COPY . .
RUN make build demo-program && \
    host=$(rustc -vV | sed -n 's/^host: //p') && \
    mkdir /out && cp "target/$host/release/kubesup" "target/$host/release/examples/demo" /out/ && \
    release/licenses.sh /out/licenses
RUN apt-get update && apt-get install -y --no-install-recommends busybox-static && cp /bin/busybox /out/sh

FROM scratch AS demo
COPY --from=build /out/kubesup /out/demo /out/sh /bin/
COPY examples/demo/default.toml /demo/
COPY examples/demo/config /demo/config
COPY examples/demo/hooks /demo/hooks
ENV PATH=/usr/sbin:/usr/bin:/sbin:/bin
USER 65534:65534
ENTRYPOINT ["/bin/kubesup"]

FROM scratch
COPY --from=build /out/kubesup /bin/kubesup
COPY LICENSE /usr/share/doc/kubesup/
COPY --from=build /out/licenses /usr/share/doc/kubesup/licenses
ENV PATH=/usr/sbin:/usr/bin:/sbin:/bin
USER 65534:65534
ENTRYPOINT ["/bin/kubesup"]

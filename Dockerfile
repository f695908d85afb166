# The program, with the peer for browsers. docs/install.md says how to run it, and examples/k8s.yaml uses it.
#
#   docker build -t shoal .

FROM golang:1.26-bookworm AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN go -C scripts run ./build -peer -best && \
    CGO_ENABLED=0 go build -trimpath -ldflags='-s -w' -o /out/shoal ./cmd/shoal

# Even without cgo the program needs glibc, because it loads the GPU driver at run time.
FROM debian:bookworm-slim
RUN useradd --uid 10001 --create-home shoal
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /src/LICENSE /usr/share/doc/shoal/
COPY --from=build /out/shoal /usr/local/bin/
# A container that is given a GPU also needs the driver's CUDA libraries.
ENV NVIDIA_DRIVER_CAPABILITIES=compute,utility
# A number, so that Kubernetes can tell that it isn't root.
USER 10001
WORKDIR /home/shoal
ENTRYPOINT ["shoal"]
CMD ["help"]

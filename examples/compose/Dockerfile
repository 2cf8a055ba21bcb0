# For development. "make image" builds the image for production.
FROM golang:1.26 AS build
WORKDIR /src
COPY . .
RUN make build

FROM alpine:3.22
RUN apk add --no-cache curl openssl && install -d -o nobody /data /shared
COPY --from=build /src/bin/ /src/examples/compose/*.sh /usr/local/bin/
USER nobody
WORKDIR /data
ENV SHARED=/shared STATE_DIRECTORY=/data XDG_RUNTIME_DIR=/data/run
CMD ["node.sh"]

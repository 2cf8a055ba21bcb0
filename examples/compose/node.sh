#!/bin/sh
# Creates credentials on the first start, and runs a node. The back end finds its own in SHARED.
set -eu
if [ ! -s "$SHARED/token" ]; then
	rm -f tokens
	openssl rand -hex 32 >client.secret
	openssl req -x509 -newkey rsa:2048 -nodes -days 3650 -subj /CN=pushd -addext subjectAltName=DNS:pushd \
		-keyout api.key -out "$SHARED/ca.pem"
	pushctl keeper tokens add backend --role publish --to tokens >"$SHARED/token"
fi
exec pushfleetd --node-name dev --listen :7400 --health :7404 --host pushd --inbox 1 --keeper off \
	--auth jwt --auth-jwt-hs256-secret-file client.secret \
	--api :7403 --api-advertise pushd:7403 --api-tls-cert "$SHARED/ca.pem" --api-tls-key api.key --api-tokens-file tokens

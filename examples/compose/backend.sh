#!/bin/sh
# Sends the time to alice every two seconds.
while sleep 2; do
	now=$(date +%s)
	curl -fsS --cacert "$SHARED/ca.pem" -H "Authorization: Bearer $(cat "$SHARED/token")" https://pushd:7403/v1/send \
		-d '{"user":"alice","class":"stored","id":"'"$now"'","data":'"$now"'}'
done

#!/bin/sh
# Builds DIST/pushfleet-VERSION.chart.tgz, the Helm chart with the dashboards and
# alerts, and prints its path. The chart uses the image of the same VERSION.
# DIST and VERSION are as for package.sh.
set -eu
cd "$(dirname "$0")/../.."
. scripts/release/lib.sh

chart=$STAGE/pushfleet
cp -r examples/kubernetes/chart "$chart"
install -D -t "$chart/dashboards" dashboards/*.json
cp dashboards/alerts/pushfleet.yml "$chart/alerts.yml"
# Helm wants a semantic version, in which a hyphen does the work of Debian's tilde.
sed -i -e '/^#/d' -e "s/^version: .*/version: $(echo "${VERSION#v}" | tr '~' -)/" -e "s/^appVersion: .*/appVersion: \"$TAG\"/" "$chart/Chart.yaml"

file=$DIST/pushfleet-$VERSION.chart.tgz
(cd "$STAGE" && find pushfleet -type f | LC_ALL=C sort | tar -c --format=ustar --mtime="@$SOURCE_DATE_EPOCH" --numeric-owner --owner=0 --group=0 --mode=644 -T -) | gzip -9n >"$file"
echo "$file"

apiVersion: v2
name: pushfleet
description: Push gateway for WebSocket, server-sent events and long poll, with its keepers and message store
# scripts/release/chart.sh replaces both versions, and adds the dashboards and alerts.
version: 0.0.0
appVersion: "0.0.0"
kubeVersion: ">=1.30.0-0"

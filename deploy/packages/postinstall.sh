#!/bin/sh
# Never starts or restarts the broker: when a node goes down is the operator's decision.
set -e
systemd-sysusers ${DPKG_ROOT:+--root="$DPKG_ROOT"} pulsemq.conf
if [ -d "${DPKG_ROOT:-}/run/systemd/system" ]; then
	systemctl daemon-reload
fi

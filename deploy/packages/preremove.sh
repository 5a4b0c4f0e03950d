#!/bin/sh
# Stops the broker when the package is removed (deb: remove, rpm: 0), not when it is upgraded.
# The data and their user stay.
set -e
case $1 in
remove | 0)
	if [ -d "${DPKG_ROOT:-}/run/systemd/system" ]; then
		systemctl disable --now pulsemq.service
	fi
	;;
esac

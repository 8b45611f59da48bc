#!/bin/sh
# Starts the server if the arguments are its flags or one of its commands, and otherwise the program that they name.
case ${1:--} in
-* | serve) exec weir "$@" ;;
esac
command -v "$1" >/dev/null || set -- weir "$@"
exec "$@"

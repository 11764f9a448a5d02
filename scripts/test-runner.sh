#!/bin/sh
# Cargo's runner for scripts/test.sh: makes a test program print each test's duration.
case $1 in
*/deps/*)
    # Stay silent if no test matches the filter.
    listed=$("$@" --list) || exit
    case $listed in *': test'*) ;; *) exit 0 ;; esac
    # --report-time is unstable. Setting RUSTC_BOOTSTRAP to a crate name enables the option without enabling unstable
    # features in any compiler that a test runs.
    RUSTC_BOOTSTRAP=no_such_crate exec "$@" -Z unstable-options --report-time
    ;;
*) exec "$@" ;; # a documentation test
esac

# Source this file before a build. With huge pages, rustc's allocator causes less than half as many page faults.
[ ! -d /sys/kernel/mm/transparent_hugepage ] || export MALLOC_CONF=${MALLOC_CONF-thp:always,metadata_thp:always}

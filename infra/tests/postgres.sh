# Starts a PostgreSQL server in place of the instance of modules/rds. It accepts only TLS connections with a password,
# and has a private certificate authority. Sourced after emulator.sh.
#
# Exports HISTORY_ADMIN_URL for the superuser. Sets $postgres_port, $postgres_password and $postgres_ca.

initdb=$(command -v initdb || printf '%s\n' /usr/lib/postgresql/*/bin/initdb | sort -V | tail -n1)
[ -x "$initdb" ] || fail "PostgreSQL is missing
hint: make backends"

# PostgreSQL does not run as root, and another user may not be able to enter $work.
postgres_dir=$(mktemp -d /tmp/hookgate-infra-postgres.XXXXXX)
trap 'finish; rm -rf "$postgres_dir"' EXIT
postgres_port=$(scripts/free_ports.py 1)
# Like the passwords that RDS generates, this one has characters that are special in a URL.
postgres_password="$(openssl rand -hex 12)#?%:"

new_key=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2)
(
    cd "$postgres_dir" &&
        openssl req -x509 "${new_key[@]}" -subj /CN=authority -keyout ca.key -out ca.pem &&
        openssl req -x509 "${new_key[@]}" -subj /CN=postgres -keyout server.key -out server.pem -CA ca.pem -CAkey ca.key \
            -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1
) >"$work/postgres.log" 2>&1 || wrong "openssl created no certificate for PostgreSQL" "$work/postgres.log"
postgres_ca=$(cat "$postgres_dir/ca.pem")
printf 'local all postgres trust\nhostssl hookgate hookgate 127.0.0.1/32 scram-sha-256\n' >"$postgres_dir/hba.conf"

as_postgres=(env -C "$postgres_dir" LC_ALL=C)
if [ "$(id -u)" = 0 ]; then
    chown -R 65534:65534 "$postgres_dir"
    as_postgres+=(setpriv --reuid=65534 --regid=65534 --clear-groups)
fi
"${as_postgres[@]}" "$initdb" -N -U postgres -E UTF8 -D data >"$work/postgres.log" 2>&1 || wrong "initdb" "$work/postgres.log"
"${as_postgres[@]}" "$(dirname "$initdb")/postgres" -D data -h 127.0.0.1 -p "$postgres_port" -k "$postgres_dir" -F \
    -c hba_file="$postgres_dir/hba.conf" -c ssl=on -c ssl_cert_file=../server.pem -c ssl_key_file=../server.key \
    >"$work/postgres.log" 2>&1 &
pids+=($!)

export HISTORY_ADMIN_URL="postgres:///postgres?user=postgres&host=$postgres_dir&port=$postgres_port"
until_true "PostgreSQL accepts connections" psql -X "$HISTORY_ADMIN_URL" -c 'SELECT 1'
psql -Xq -v ON_ERROR_STOP=1 "$HISTORY_ADMIN_URL" -c "CREATE ROLE hookgate LOGIN PASSWORD '$postgres_password'" \
    -c 'CREATE DATABASE hookgate OWNER hookgate'

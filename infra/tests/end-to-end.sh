#!/usr/bin/env bash
# Applies the queue, claims, secrets, bucket, history and worker modules to an AWS emulator. Runs a gateway and workers
# with the resulting resources, configurations and policies, executes the runbook's commands, uses the management API,
# checks for drift, and destroys everything.
set -euo pipefail
cd "$(dirname "$0")/../.."
. infra/tests/lib.sh

hookgate="$target/debug/hookgate"
[ -x "$hookgate" ] || fail "$hookgate is missing
hint: make plugins"
[ -f "$target/plugins/stripe.wasm" ] || fail "$target/plugins has no plugins
hint: make plugins"

. infra/tests/emulator.sh
at_stand_in() { "$target/venv/bin/python" infra/tests/stand_in.py "$endpoint" "$@"; }
read -r port admin_port redis_port credentials_port < <(scripts/free_ports.py 4)

redis_password=$(python3 -c 'import secrets; print(secrets.token_hex(32))')
redis-server --port "$redis_port" --bind 127.0.0.1 --dir "$work" --appendonly yes --save '' --maxmemory-policy noeviction \
    --requirepass "$redis_password" >"$work/redis.log" 2>&1 &
pids+=($!)

. infra/tests/postgres.sh
HISTORY_PASSWORD_ARN=$(at_stand_in create 'rds!db-1' "{\"username\": \"hookgate\", \"password\": \"$postgres_password\"}")
export HISTORY_PASSWORD_ARN

# --- Apply.
export TF_VAR_postgres="{ port = $postgres_port, password_secret_arn = \"$HISTORY_PASSWORD_ARN\" }" TF_VAR_postgres_ca=$postgres_ca
export TF_DATA_DIR="$work/terraform"
export TF_VAR_endpoint=$endpoint TF_VAR_redis="redis://127.0.0.1:$redis_port"
export TF_VAR_port=$port TF_VAR_admin_port=$admin_port TF_VAR_plugin_directory="$work/plugins"
# Copies only the plugins that the sources use, because every command compiles all plugins in the directory.
mkdir "$work/plugins"
cp "$target"/plugins/{github,stripe,hmac}.wasm "$work/plugins"
tf() { terraform -chdir=infra/tests/end-to-end "$@" -no-color; }
# Sends the provider's requests for every AWS service to the emulator.
AWS_ENDPOINT_URL=$endpoint use_provider "${providers[0]}"
tf_init infra/tests/end-to-end
tf apply -auto-approve -state="$work/state" >"$work/log" 2>&1 || wrong "apply" "$work/log"
ok "$(grep '^Apply complete' "$work/log")"

# --- Secret values are set outside Terraform and must not appear in the state.
secret=$(python3 -c 'import secrets; print(secrets.token_hex(32))')
# Writes one line per secret: the environment variable name and the ARN.
tf output -json -state="$work/state" secret_arns | python3 -c 'import json, sys
for name, arn in json.load(sys.stdin).items(): print(name, arn)' >"$work/arns"
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365 -subj /CN=hookgate-worker \
    -keyout "$work/key.pem" -out "$work/certificate.pem" >"$work/log" 2>&1 || wrong "openssl created no certificate" "$work/log"
while read -r name arn; do
    case $name in
    STRIPE_*) value="whsec_$secret" ;;
    CLIENT_CERTIFICATE) value=$(cat "$work/certificate.pem") ;;
    CLIENT_KEY) value=$(cat "$work/key.pem") ;;
    PROXY_URL) value="http://worker:$secret@proxy.example:3128" ;;
    HISTORY_URL) value="postgres://hookgate@127.0.0.1:$postgres_port/hookgate?sslmode=verify-full&sslrootcert=env:HISTORY_CA" ;;
    HISTORY_PASSWORD) value=$postgres_password ;;
    HISTORY_CA) value=$postgres_ca ;;
    *) value=$secret ;;
    esac
    at_stand_in put "$arn" "$value"
done <"$work/arns"
if grep -qF -e "$secret" -e "$postgres_password" "$work/state"; then wrong "a secret appears in the state" "$work/state"; fi
ok "the secrets have values, and the state has none"

# --- Imitates ECS by putting each secret and the configuration into the environment.
printf '%s\n' "$(tf output -raw -state="$work/state" history_variables)" | tr = ' ' >>"$work/arns"
while read -r name arn; do
    value=$(at_stand_in get "$arn")
    export "$name=$value"
done <"$work/arns"
HOOKGATE_CONFIG=$(tf output -raw -state="$work/state" configuration)
export HOOKGATE_CONFIG
# ECS also serves the role's credentials at a URL that it passes to the task.
export AWS_CONTAINER_AUTHORIZATION_TOKEN=token-of-the-task
policy=$(tf output -raw -state="$work/state" task_policy)
# Not run through a shell function, so that `$!` is the process that must be killed at exit.
"$target/venv/bin/python" "$root/infra/tests/stand_in.py" "$endpoint" credentials "$credentials_port" "$policy" >/dev/null 2>&1 &
pids+=($!)
until_true "the credentials endpoint is listening" python3 -c "import socket; socket.create_connection(('127.0.0.1', $credentials_port))"
as_task=(env -u AWS_ACCESS_KEY_ID -u AWS_SECRET_ACCESS_KEY "AWS_CONTAINER_CREDENTIALS_FULL_URI=http://127.0.0.1:$credentials_port/")
config=(--config env:HOOKGATE_CONFIG)
cd "$work"

# The bucket's policy requires TLS, but this emulator serves plain HTTP. The policy is removed until the check for drift.
"${as_task[@]}" "$hookgate" check "${config[@]}" >check 2>&1 && wrong "the bucket accepts requests without TLS" check
grep -q 'error: .*payload' check || wrong "check does not report the payload store" check
at_bucket() { "$target/venv/bin/aws" --endpoint-url "$endpoint" --region eu-central-1 s3api "$@" --bucket hookgate-payloads; }
bucket_policy=$(at_bucket get-bucket-policy --query Policy --output text)
at_bucket delete-bucket-policy
ok "the bucket denies requests without TLS, and check reports that"

"${as_task[@]}" "$hookgate" check "${config[@]}" >check 2>&1 || wrong "check rejects the resources that Terraform created" check
# Notes are informational. Any other output is a problem.
is_clean() { [ "$(grep -v '^env:HOOKGATE_CONFIG:[0-9]*: note: ' check)" = "no problems in env:HOOKGATE_CONFIG" ]; }
is_clean || wrong "check reports problems" check
ok "check, with credentials as Fargate gives them: $(tail -n1 check)"
AWS_CONTAINER_AUTHORIZATION_TOKEN=wrong "${as_task[@]}" "$hookgate" check "${config[@]}" >check 2>&1 &&
    wrong "check passed without valid credentials" check
HOOKGATE_HISTORY_CA_BUNDLE=$CLIENT_CERTIFICATE "${as_task[@]}" "$hookgate" check "${config[@]}" >check 2>&1 || true
grep -q 'the history cannot be recorded.*certificate' check || wrong "the history trusts a server of another authority" check
ok "the history's database is rejected if the bundle does not have its authority"

with_redis=$(cd "$root" && tf output -raw -state="$work/state" toml_redis)
HOOKGATE_CONFIG=$with_redis REDIS_PASSWORD=$redis_password "$hookgate" check "${config[@]}" >check 2>&1 ||
    wrong "check rejects the configuration with Redis" check
is_clean || wrong "check with Redis reports problems" check
HOOKGATE_CONFIG=$with_redis REDIS_PASSWORD=wrong "$hookgate" check "${config[@]}" >check 2>&1 &&
    wrong "check passed with the wrong Redis password" check
ok "check also passes with claims in Redis and the history in an existing database"

if "$hookgate" health "${config[@]}" >health 2>&1; then wrong "the health check passes although no gateway is running" health; fi
"${as_task[@]}" "$hookgate" serve "${config[@]}" >served 2>log &
gateway=$!
pids+=("$gateway")
until_true "the gateway is ready" "$hookgate" health "${config[@]}"
ok "the gateway passes its health check"

"$hookgate" send acme/github "${config[@]}" --id one --count 3 >sent 2>&1 || wrong "deliveries were rejected" sent
[ "$(grep -c '^202' sent) $(grep -c '^200' sent)" = "1 2" ] || wrong "expected one accepted copy and two duplicates" sent
for number in 1 2 3 4 5; do
    "$hookgate" send acme/stripe "${config[@]}" --id "event-$number" >sent 2>&1 || wrong "a delivery was rejected" sent
    grep -q '^202' sent || wrong "expected 202 for a new delivery" sent
done
GITHUB_WEBHOOK_SECRET=another-secret-of-some-length "$hookgate" send acme/github "${config[@]}" --id forged >sent 2>&1 &&
    wrong "a forged delivery was accepted" sent
grep -q '^401' sent || wrong "expected 401 for a forged delivery" sent
ok "deliveries: 6 accepted, 2 duplicates, 1 forgery rejected"
"$hookgate" rejects list --admin "127.0.0.1:$admin_port" >rejects 2>&1 || wrong "rejects fails in the task's environment" rejects
grep -q acme/github rejects || wrong "rejects does not show the forgery" rejects
ok "the command that the manual runs through execute-command shows the forgery"

at_stand_in() { "$target/venv/bin/python" "$root/infra/tests/stand_in.py" "$endpoint" "$@"; }
(cd "$root" && terraform -chdir=infra/tests/end-to-end output -raw -state="$work/state" queue_url) >url
at_stand_in messages "$(cat url)" >messages
# For providers whose retries have identical bodies, the event ID ends in `~` and a digest of the body.
[ "$(awk '{ sub("~.*", "", $2); print $2 }' messages | sort | tr '\n' ' ')" = "event-1 event-2 event-3 event-4 event-5 one " ] ||
    wrong "expected each event in the queue exactly once" messages
[ "$(awk '$2 ~ /^event-/ { print $1 }' messages | sort -u | wc -l)" = 1 ] || wrong "expected one message group for an ordered source" messages
"$hookgate" claims show "acme/github/$(awk '$2 ~ /^one/ { print $2 }' messages)" "${config[@]}" >claim 2>&1 ||
    wrong "the claim is missing" claim
grep -q 'accepted: its message' claim || wrong "expected the claim to be in the accepted state" claim
ok "6 messages in the queue, each event once; 5 of one source in one group"

# --- Runs the workers through each failure scenario in the runbook.
mkdir runbook
while read -r shown; do ok "$shown"; done < <(
    cd runbook && "$target/venv/bin/python" -B "$root/infra/tests/runbook.py" "$endpoint" "$target" "$work/state" 2>said &&
        rm said
)
[ ! -e runbook/said ] || wrong "the runbook" runbook/said

# --- The gateway must export every metric that the alarms, the dashboard and autoscaling use.
python3 -c "import urllib.request; print(urllib.request.urlopen('http://127.0.0.1:$admin_port/metrics').read().decode())" >metrics
python3 "$root/infra/tests/names.py" metrics >names 2>&1 || wrong "infra uses metrics that the gateway does not export" names
ok "$(tail -1 names)"

# --- The gateway exits after SIGTERM, using the drain delay that the module sets.
kill -TERM "$gateway"
until_true "the gateway drains" grep -q draining log
if "$hookgate" health "${config[@]}" >health 2>&1; then wrong "the health check passes while the gateway is draining" health; fi
wait "$gateway" || wrong "the gateway exited with an error" log
ok "SIGTERM: the gateway drains, fails its health check meanwhile, and exits with code 0"

# --- With the configuration in S3 and secret references, a running gateway loads a new tenant and a rotated secret.
export AWS_ENDPOINT_URL=$endpoint AWS_REGION=eu-central-1
output() { (cd "$root" && tf output -raw -state="$work/state" "$1"); }
since() { echo "$(((${EPOCHREALTIME/[.,]/} - ${1/[.,]/}) / 1000)) ms"; }
from_s3=(--config "$(output configuration_url)")
of_task="$(output sections_digest) $policy"
"${as_task[@]}" "$hookgate" serve "${from_s3[@]}" >served 2>log &
gateway=$!
pids+=("$gateway")
until_true "the gateway is ready with the configuration from S3" "$hookgate" health --admin "127.0.0.1:$admin_port"

at_stand_in parameter /hookgate/sources/globex "$secret"
export TF_VAR_more_tenants='["globex"]'
(cd "$root" && tf apply -auto-approve -state="$work/state" -target=module.fetched) >applied 2>&1 || wrong "apply" applied
begun=$EPOCHREALTIME
until_true "the new tenant is loaded" grep -q 'were reloaded' log
took=$(since "$begun")
"$hookgate" send globex/github "${from_s3[@]}" >sent 2>&1 || wrong "a delivery for the new tenant was rejected" sent
[ "$(output sections_digest) $(output task_policy)" = "$of_task" ] || wrong "adding a tenant changed the task or its role" applied
ok "a tenant is served $took after the apply, without a new task"

at_stand_in put hookgate/GITHUB_WEBHOOK_SECRET "rotated-$secret"
begun=$EPOCHREALTIME
until_true "the new secret is loaded" grep -q '/acme/github now uses a new secret' log
took=$(since "$begun")
"$hookgate" send acme/github "${from_s3[@]}" >sent 2>&1 || wrong "the new secret was rejected" sent
"$hookgate" send acme/github "${config[@]}" >sent 2>&1 || true
grep -q '^401' sent || wrong "the old secret is still accepted" sent
ok "a rotated secret takes effect after $took, with a refresh interval of 2 s"
kill -TERM "$gateway"
wait "$gateway" || wrong "the gateway exited with an error" log

at_stand_in parameter /elsewhere "$secret"
sed 's|GITHUB_WEBHOOK_SECRET"|SHOP_SIGNING_SECRET", "ssm:/elsewhere"|' config-cache/*.toml >outside.toml
"${as_task[@]}" "$hookgate" check --config outside.toml >check 2>&1 || true
[ "$(grep -c 'error: tenants.acme.*AccessDenied' check) $(grep -c 'error: ' check)" = "2 2" ] ||
    wrong "expected access to be denied for exactly the two secrets outside the paths" check
ok "the role reads no secret outside its paths"

# --- With the management API, a gateway and a worker share one configuration.
read -r api_port worker_port < <("$root/scripts/free_ports.py" 2)
export TF_VAR_with_api="{ \"port\": $api_port, \"worker_port\": $worker_port }"
(cd "$root" && tf apply -auto-approve -state="$work/state" -target=module.api_worker) >applied 2>&1 || wrong "apply" applied
mkdir api
(cd api && "$target/venv/bin/python" -B "$root/infra/tests/api.py" "$endpoint" "$hookgate" "$policy") >said 2>&1 ||
    wrong "the management API" said
ok "a tenant is created through the management API, and the worker delivers its event"

# --- The plan must show no drift, even if the state has the parking table at its former address.
cd "$root"
at_bucket put-bucket-policy --policy "$bucket_policy"
terraform -chdir=infra/tests/end-to-end state mv -state="$work/state" \
    module.worker.module.parking.aws_dynamodb_table.this module.worker.aws_dynamodb_table.parking >"$work/log" 2>&1 ||
    wrong "the parking table is not in the state" "$work/log"
tf plan -state="$work/state" >"$work/log" 2>&1 || wrong "plan" "$work/log"
grep -q 'aws_dynamodb_table.parking has moved to' "$work/log" || wrong "the parking table is not moved" "$work/log"
# The only changes allowed are to these attributes, which the emulator does not store.
forgotten='actions_enabled|alarm_description|treat_missing_data|availability_zone_rebalancing'
if grep -E '^ *[-+~][-+/]* ' "$work/log" |
    grep -Ev "^  ~ (update in-place|resource \"aws_(cloudwatch_metric_alarm|ecs_service)\")|^      [+~] ($forgotten) " >"$work/drift"; then
    wrong "plan shows drift" "$work/drift"
fi
ok "plan: no drift except in attributes that the emulator does not store; the parking table of an older state is kept"

# --- A claim TTL that is too short must fail the plan with the relevant numbers. This step changes no resources.
if TF_VAR_claim_ttl_seconds=2505600 tf plan -state="$work/state" >"$work/log" 2>&1; then
    wrong "a claim TTL equal to both retentions plus one day was accepted" "$work/log"
fi
said=$(tr -s '\n│ ' ' ' <"$work/log")
for words in "A claim TTL of 2505600 s is too short" "for 1209600 s" "1209600 s more" "needs more than 2505600 s" "2592000 s"; do
    [[ $said == *"$words"* ]] || wrong "the error message does not contain: $words" "$work/log"
done
ok "a claim TTL that is too short is rejected, and the error shows the numbers"
# The gateway must also reject the configuration with that TTL.
code=0
HOOKGATE_CONFIG=${HOOKGATE_CONFIG/2592000s/2505600s} "$hookgate" check "${config[@]}" >"$work/check" 2>&1 || code=$?
[ "$code" = 78 ] || wrong "the gateway accepts a claim TTL that Terraform rejects" "$work/check"
ok "the gateway rejects the same claim TTL"

# --- Destroy.
tf destroy -auto-approve -state="$work/state" >"$work/log" 2>&1 || wrong "destroy" "$work/log"
ok "$(grep '^Destroy complete' "$work/log")"

printf '%d passed, 0 failed\n' "$passed"

#!/usr/bin/env bash
# Runs all checks of infra/ that need neither an AWS account nor an emulator. A check that cannot run counts as a failure.
set -euo pipefail
cd "$(dirname "$0")/../.."
. infra/tests/lib.sh

passed=0
# step WHAT COMMAND...: runs one check. Prints the command's output and exits if the command fails.
step() {
    local what=$1
    shift
    if "$@" >"$target/infra-check.log" 2>&1; then
        passed=$((passed + 1))
        say "ok: $what$(awk '/^Success! [0-9]/ { runs += $2 } END { if (runs) print ": " runs " runs" }' \
            "$target/infra-check.log")"
    else
        cat "$target/infra-check.log" >&2
        printf '%d passed, 1 failed: %s\n' "$passed" "$what"
        exit 1
    fi
}

[ -x "$python" ] || fail "$python is missing
hint: run infra/tests/setup.sh"

step "Terraform files are formatted" terraform -chdir=infra fmt -check -diff -recursive

# The example in infra/README.md must be valid as written, apart from the module's path.
shown=$target/infra-readme
rm -rf "$shown"
readme=infra/README.md
file=$shown/$readme/main.tf
mkdir -p "$shown/$readme"
sed -n '/^```hcl$/,/^```$/{/^```/d;p}' "$readme" | sed "s|\"./infra\"|\"$root/infra\"|" >"$file"
[ -s "$file" ] || fail "$readme contains no example module
hint: add an example in an hcl code block"

# Succeeds only if validation reports no errors and no warnings, such as a provider's deprecation warnings.
is_valid() { terraform -chdir="$1" validate -no-color | tee -a /dev/stderr | grep -x 'Success! The configuration is valid.'; }

# Terraform uses only one core, so run two test files in parallel, starting with the largest.
terraform_tests() {
    # shellcheck disable=SC2012 # The file names contain no special characters.
    (cd infra && ls -S tests/*.tftest.hcl) |
        xargs -P 2 -I FILE sh -c 'said=$(terraform -chdir=infra test -no-color -filter=FILE 2>&1)
            code=$?; printf "%s\n" "$said"; exit $code'
}

trap stop_provider EXIT
for version in "${providers[@]}"; do
    use_provider "$version"
    # Validating a directory also validates the modules that it calls, so these directories cover every module.
    for directory in infra infra/examples/* "$shown/$readme"; do
        tf_init "$directory"
        step "aws $version: ${directory#"$shown"/} is valid" is_valid "$directory"
    done
    step "aws $version: terraform test" terraform_tests
done
stop_provider

# Checkov is installed without bytecode. Let its first run write the bytecode, so that later runs start faster.
scan() { env -u PYTHONDONTWRITEBYTECODE "$target/infra/bin/checkov" "$@" --compact --quiet --skip-download; }
step "policies: Terraform" scan --directory infra --framework terraform --skip-path '\.terraform' --skip-path infra/tests
step "policies: image" scan --file Dockerfile infra/examples/platform/Dockerfile --framework dockerfile
step "policies: Kubernetes" scan --directory infra/kubernetes --framework kubernetes
# Check that the scanner reports a deliberately insecure queue. If it does not, the clean scans above prove nothing.
bad="$target/infra-bad"
mkdir -p "$bad"
printf 'resource "aws_sqs_queue" "bad" {\n  name = "bad"\n  sqs_managed_sse_enabled = false\n}\n' >"$bad/main.tf"
finds() { ! scan --directory "$bad" --framework terraform; }
step "policies: the scanner reports an unencrypted queue" finds

step "the READMEs' tables of variables and outputs are up to date" "$python" infra/tests/docs.py
step "the names of metrics, alarms, actions and configuration keys match the program" "$python" infra/tests/names.py
step "the Prometheus alerts pass their tests, and the Grafana dashboard's queries parse" \
    env PATH="$target/promtool/usr/bin:$PATH" "$python" infra/tests/monitoring.py
step "the Kubernetes manifests match the Kubernetes schemas" "$python" infra/tests/manifests.py
printf '%d passed, 0 failed\n' "$passed"

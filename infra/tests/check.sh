#!/usr/bin/env bash
# All checks of infra/ that need neither an account nor a stand-in. A check that cannot run is an error.
set -euo pipefail
cd "$(dirname "$0")/../.."
. infra/tests/lib.sh

passed=0
step() { # step WHAT COMMAND...: its output only where it fails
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
hint: infra/tests/setup.sh"

step "format" terraform -chdir=infra fmt -check -diff -recursive

# The example in infra/README.md must be valid as written, apart from the module's path.
shown=$target/infra-readme
rm -rf "$shown"
readme=infra/README.md
file=$shown/$readme/main.tf
mkdir -p "$shown/$readme"
sed -n '/^```hcl$/,/^```$/{/^```/d;p}' "$readme" | sed "s|\"./infra\"|\"$root/infra\"|" >"$file"
[ -s "$file" ] || fail "$readme shows no module
hint: put one into a block of hcl"

# Without a warning, such as of what a provider has deprecated.
is_valid() { terraform -chdir="$1" validate -no-color | tee -a /dev/stderr | grep -x 'Success! The configuration is valid.'; }

# Terraform uses one core: so two files at once, the largest first.
terraform_tests() {
    # shellcheck disable=SC2012 # The names are the project's.
    (cd infra && ls -S tests/*.tftest.hcl) |
        xargs -P 2 -I FILE sh -c 'said=$(terraform -chdir=infra test -no-color -filter=FILE 2>&1)
            code=$?; printf "%s\n" "$said"; exit $code'
}

trap stop_provider EXIT
for version in "${providers[@]}"; do
    use_provider "$version"
    # With each, the modules that it calls: together all of them.
    for directory in infra infra/examples/* "$shown/$readme"; do
        tf_init "$directory"
        step "aws $version: ${directory#"$shown"/} is valid" is_valid "$directory"
    done
    step "aws $version: terraform test" terraform_tests
done
stop_provider

# It is installed without bytecode, which its first run leaves for the others.
scan() { env -u PYTHONDONTWRITEBYTECODE "$target/infra/bin/checkov" "$@" --compact --quiet --skip-download; }
step "policies: Terraform" scan --directory infra --framework terraform --skip-path '\.terraform' --skip-path infra/tests
step "policies: image" scan --file Dockerfile --framework dockerfile
step "policies: Kubernetes" scan --directory infra/kubernetes --framework kubernetes
# A scanner that finds nothing in this has found nothing in the rest.
bad="$target/infra-bad"
mkdir -p "$bad"
printf 'resource "aws_sqs_queue" "bad" {\n  name = "bad"\n  sqs_managed_sse_enabled = false\n}\n' >"$bad/main.tf"
finds() { ! scan --directory "$bad" --framework terraform; }
step "policies: the scanner finds a queue without encryption" finds

step "tables of variables and outputs" "$python" infra/tests/docs.py
step "names of metrics, alarms, actions and keys are the programs'" "$python" infra/tests/names.py
step "Kubernetes manifests fit its schemas" "$python" infra/tests/manifests.py
printf '%d passed, 0 failed\n' "$passed"

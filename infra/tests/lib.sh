# Shared setup for the scripts in this directory. Source it from the project's root directory.

say() { printf 'infra: %s\n' "$*"; }
fail() { printf 'infra: %s\n' "$*" >&2; exit 1; }

root=$PWD
target=$(realpath "${CARGO_TARGET_DIR:-target}")
python="$target/infra/bin/python"
# The Terraform version that the checks use. The modules also support newer versions.
terraform=1.11.4
# AWS provider versions to test: the oldest supported one, and one from the next major version.
providers=(5.100.0 6.46.0)
[ -z "${OLDEST_PROVIDER_ONLY:-}" ] || providers=("${providers[0]}")

command -v terraform >/dev/null 2>&1 ||
    fail "terraform is missing
hint: install $terraform (developer.hashicorp.com/terraform/install), then run this again"

# Ignores the user's Terraform settings. Their TF_CLI_CONFIG_FILE may even point to a missing file.
export TF_CLI_CONFIG_FILE="$root/infra/tests/terraform.rc"
export TF_IN_AUTOMATION=1 TF_INPUT=0 CHECKPOINT_DISABLE=1
# Makes Terraform collect garbage less often, which trades memory for speed.
export GOGC=400

found=$(terraform version | sed -n 's/^Terraform v//p')
if [ "$found" != "$terraform" ]; then
    # A different Terraform version is an error in CI, but only a warning elsewhere.
    [ -z "${CI:-}" ] || fail "terraform is $found, and CI checks with $terraform
hint: install that version, or update the version in infra/tests/lib.sh"
    say "terraform is $found; CI checks with $terraform"
fi

# find_provider VERSION: prints the path of the provider's executable, if it is installed.
find_provider() {
    find -H ${TF_PLUGIN_DIR:+"$TF_PLUGIN_DIR"} "$target/terraform-providers" /opt /usr/local /usr/share \
        -path "*/hashicorp/aws/$1/*" -name 'terraform-provider-aws_*' -print -quit 2>/dev/null || true
}

# fetch_provider VERSION: installs the provider from conda-forge if micromamba is available, otherwise from the
# Terraform registry.
fetch_provider() (
    . scripts/install.sh
    local to=$target/terraform-providers/$1 partial=$target/terraform-provider.partial
    say "installing Terraform's provider for AWS $1, about 1 GB"
    rm -rf "$to" "$partial"
    if command -v micromamba >/dev/null 2>&1; then
        try "the provider (micromamba)" micromamba create --yes --quiet --no-deps --prefix "$partial" \
            --override-channels --channel conda-forge "terraform-provider-aws==$1"
    else
        mkdir -p "$partial"
        printf 'terraform {\n  required_providers {\n    aws = { version = "%s" }\n  }\n}\n' "$1" >"$partial/main.tf"
        try "the provider (terraform init; or name a directory that has it in TF_PLUGIN_DIR)" \
            env -u TF_DATA_DIR -u TF_PLUGIN_CACHE_DIR terraform -chdir="$partial" init -no-color
    fi
    mkdir -p "$(dirname "$to")" && mv "$partial" "$to"
)

# use_provider VERSION: starts one provider process for all following commands, until `stop_provider`. Otherwise
# Terraform would start the provider several times per command, which accounts for most of the run time.
use_provider() {
    stop_provider
    provider=$1
    [ -n "$(find_provider "$1")" ] || fetch_provider "$1"
    local program said deadline=$((SECONDS + 120))
    program=$(find_provider "$1")
    # The executable's path has the form ROOT/REGISTRY/hashicorp/aws/…, and Terraform needs ROOT.
    plugin_dir=$(dirname "${program%%/hashicorp/aws/*}")
    said=$(mktemp)
    TF_LOG_SDK=off TF_LOG_PROVIDER_AWS=off "$program" -debug >"$said" 2>/dev/null &
    provider_pid=$!
    until grep -q "TF_REATTACH_PROVIDERS='.*'" "$said"; do
        { kill -0 "$provider_pid" && [ $SECONDS -lt $deadline ]; } || fail "the provider does not start
hint: $program -debug"
        sleep 0.1
    done
    TF_REATTACH_PROVIDERS=$(sed -n "s/.*TF_REATTACH_PROVIDERS='\(.*\)'/\1/p" "$said")
    export TF_REATTACH_PROVIDERS
    rm "$said"
}

stop_provider() {
    [ -z "${provider_pid:-}" ] || kill "$provider_pid" 2>/dev/null || true
    unset provider_pid TF_REATTACH_PROVIDERS
}

# tf_init DIRECTORY: runs `terraform init`. Fails if a module there does not support the provider's version.
tf_init() {
    printf 'provider "registry.terraform.io/hashicorp/aws" {\n  version = "%s"\n}\n' "$provider" >"$1/.terraform.lock.hcl"
    env -u TF_REATTACH_PROVIDERS terraform -chdir="$1" init -backend=false -no-color -plugin-dir="$plugin_dir" \
        >"$target/infra-init.log" 2>&1 || { cat "$target/infra-init.log" >&2; fail "init of $1 failed"; }
    # With a lock file, every command would read the whole provider to verify its checksum.
    rm "$1/.terraform.lock.hcl"
}

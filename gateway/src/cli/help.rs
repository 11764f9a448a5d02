//! The examples and exit codes at the end of each command's `--help`. A test checks that every command has both.

pub(super) const HOOKGATE: &str = "\
Examples:
  hookgate init --provider stripe --to http://localhost:3000/hooks
  hookgate serve
  hookgate send acme/stripe
  hookgate status

Exit codes:
  0   success
  1   failure (the reason is on standard error)
  2   usage error
  78  configuration error
Each command's help describes its exit codes.";

pub(super) const INIT: &str = "\
Examples:
  hookgate init --provider stripe --to http://localhost:3000/hooks
  hookgate init --provider twilio --tenant shop --public-url https://hooks.example.com/in/shop/twilio
  hookgate init --config /etc/hookgate/hookgate.toml

Exit codes:
  0  the files were written (existing secrets are kept)
  1  the provider or a setting is invalid, the configuration file exists, or its directory is not writable
  2  usage error, such as a malformed --tenant or --option";

pub(super) const SERVE: &str = "\
Examples:
  hookgate serve
  hookgate serve --config /etc/hookgate/hookgate.toml
  hookgate serve --role worker
  AWS_REGION=eu-central-1 hookgate serve --config s3://acme-hookgate/hookgate.toml
  RUST_LOG=info,hookgate=debug hookgate --log-format json serve --config env:HOOKGATE_CONFIG

Exit codes:
  0   the gateway shut down gracefully after a signal
  1   the gateway could not start, or a second signal stopped it
  78  configuration error (`hookgate check` lists every problem)";

pub(super) const RELAY: &str = "\
`check`, `migrate`, `health` and `destinations` accept a relay's file too.

Examples:
  hookgate migrate --config relay.toml
  hookgate check --config relay.toml
  hookgate relay

Exit codes:
  0   stopped by a signal
  1   failure
  78  configuration error";

pub(super) const CHECK: &str = "\
Examples:
  hookgate check
  hookgate check --config /etc/hookgate/hookgate.toml --offline
  hookgate check --live --role worker

Exit codes:
  0   no errors (there may be warnings)
  78  configuration error: the gateway would not start, a source would respond with 503, or a call of --live failed";

pub(super) const HEALTH: &str = "\
Examples:
  hookgate health
  hookgate health --admin 127.0.0.1:9090 --json
  hookgate health --live

Exit codes:
  0  the gateway is ready (any remaining problems are listed on standard error)
  1  the gateway is not ready or cannot be queried";

pub(super) const STATUS: &str = "\
Examples:
  hookgate status
  hookgate status --fleet
  hookgate status --api https://hookgate.example.com --token file:api.key --tenant acme
  hookgate status --admin 127.0.0.1:9090 --json

Exit codes:
  0   the status was printed, even if it shows problems
  1   the gateway cannot be queried
  78  configuration error";

pub(super) const BACKUP: &str = "\
Examples:
  hookgate backup /var/backups/hookgate/monday
  hookgate backup --admin 127.0.0.1:9090 --admin-token env:ADMIN_TOKEN monday

To restore, stop the gateway and run `hookgate restore DIR`.

Exit codes:
  0   the backup is complete and on disk
  1   the directory is not empty, there is no embedded data, or a store could not be copied
  78  configuration error";

pub(super) const PARKED: &str = "\
Examples:
  hookgate parked list
  hookgate parked show --key acme.orders.ann
  hookgate parked retry --source acme/orders --since 7d --wait
  hookgate parked retry --all --api https://hookgate.example.com --token file:api.key
  hookgate parked stop --all
  hookgate parked skip --key acme.orders.ann --reason 'test order'
  hookgate parked drop --key acme.orders.ann --dry-run
  hookgate parked audit

A retry covers all events of a selected key, and continues if the command is interrupted.
To send past events again, use `hookgate history replay`.

Exit codes:
  0   success
  1   failure, or events are still parked after waiting for a retry
  78  configuration error";

pub(super) const TENANTS: &str = "\
Examples:
  hookgate tenants list
  hookgate tenants create shop
  hookgate tenants update shop --display-name 'The Shop'
  hookgate tenants show shop --json
  hookgate tenants limits shop rate=600/m max_body=256KiB
  hookgate tenants routing shop unmatched=skip
  hookgate tenants queue shop --to large
  hookgate tenants pause shop --api https://hookgate.internal --token file:admin.key
  hookgate tenants disable shop
  hookgate tenants resume shop
  hookgate tenants delete shop --dry-run
  hookgate tenants delete shop --yes
  hookgate tenants export > tenants.toml
  hookgate tenants apply tenants.toml --dry-run

Exit codes:
  0   success
  1   the API cannot be reached, or it rejected the request
  2   usage error, such as a name with a dot or a space
  78  configuration error";

const TENANTS_FILE: &str = "\
In the file, a secret is \"stored\", \"env:NAME\" or \"file:PATH\". `apply` keeps stored secrets, and
reads a reference only for a new secret or a new address. It never deletes a tenant.

Examples:
  hookgate tenants export > tenants.toml
  hookgate tenants export shop --json
  hookgate tenants apply tenants.toml --dry-run
  hookgate tenants apply tenants.toml --prune

Exit codes:
  0   success, with or without changes
  1   the file is invalid, or a request failed (`apply` lists the changes that it has made)
  78  configuration error";

/// Adds the help of a subcommand of `tenants`.
pub(super) fn for_tenants(command: clap::Command) -> clap::Command {
    let help = match command.get_name() {
        "export" | "apply" => TENANTS_FILE,
        _ => TENANTS,
    };
    command.after_help(help)
}

pub(super) const SOURCES: &str = "\
Examples:
  hookgate sources list shop
  hookgate sources create shop/github plugin=github secrets.secret=file:github.key
  hookgate sources show shop/github
  hookgate sources update shop/github keep_signature=true max_age=
  hookgate sources rotate shop/github env:NEW_SECRET --overlap 1h
  hookgate sources recover shop/github --since 2d --dry-run
  hookgate sources delete shop/github

Exit codes:
  0   success
  1   the API cannot be reached, or it rejected the request
  2   usage error, such as a name with a dot or a space
  78  configuration error";

pub(super) const ROUTES: &str = "\
Examples:
  hookgate routes test evt_123
  hookgate routes list shop
  hookgate routes create shop/all to=app
  hookgate routes show shop/all
  hookgate routes update shop/all type=github.push to=app,audit
  hookgate routes update shop/all \"when=body.ref == 'refs/heads/main'\"
  hookgate routes delete shop/all

Exit codes:
  0   success
  1   the API cannot be reached, or it rejected the request
  2   usage error, such as a name with a dot or a space
  78  configuration error";

pub(super) const ROUTES_TEST: &str = "\
Examples:
  hookgate routes test deliveries/000001-shop.github.json
  hookgate routes test evt_123 --tenant shop --json
  hookgate routes test evt_123 --fetched event.json

No gateway needs to run. Secrets and signatures are printed as ***.

Exit codes:
  0   the event would be delivered, filtered or dropped
  1   the event would be parked or rejected, or cannot be read
  78  configuration error";

pub(super) const ACCOUNTS: &str = "\
Examples:
  hookgate accounts unbound
  hookgate accounts bind acme platform/github 4711
  hookgate accounts replay acme platform/github 4711 --dry-run
  hookgate accounts list acme
  hookgate accounts unbind acme platform/github 4711

Exit codes:
  0   success
  1   the API cannot be reached, or it rejected the request
  2   usage error, such as a name with a dot or a space
  78  configuration error";

pub(super) const TOKENS: &str = "\
Examples:
  hookgate tokens list
  hookgate tokens create portal --tenant shop --expires-in 90days
  hookgate tokens create dashboard --role viewer --json
  hookgate tokens revoke 5f2b9c0e7a41d368

Exit codes:
  0   success
  1   the API cannot be reached, or it rejected the request
  2   usage error, such as a name with a dot or a space
  78  configuration error";

pub(super) const DESTINATIONS: &str = "\
Examples:
  hookgate destinations list
  hookgate destinations test acme/app
  hookgate destinations pause acme/app
  hookgate destinations resume acme/app
  hookgate destinations statements warehouse
  hookgate destinations create shop/app url=https://shop.example.com/hooks secrets=file:app.key
  hookgate destinations show shop/app
  hookgate destinations update shop/app max_per_second=10
  hookgate destinations delete shop/app

Exit codes:
  0   success
  1   the worker or the API cannot be reached, the destination does not exist, or its test failed
  2   usage error, such as a name with a dot or a space
  78  configuration error";

pub(super) const MIGRATE: &str = "\
Stop the workers of the earlier release first. Its gateways keep accepting events.
Stores on this machine are migrated when `hookgate serve` starts.

Examples:
  hookgate migrate
  hookgate migrate --to postgres://owner@localhost/shop

Exit codes:
  0   every shared store has this release's version
  1   a store is unreachable or rejected the migration
  75  a worker of an earlier release is still running, so nothing was migrated
  78  configuration error";

pub(super) const EVENTS: &str = "\
Examples:
  hookgate events list --source acme/orders
  hookgate events tail
  hookgate events show 17

Exit codes:
  0   success
  1   the gateway cannot be queried, or its queue does not support inspection
  78  configuration error";

pub(super) const EVENTS_LIST: &str = "\
Examples:
  hookgate events list
  hookgate events list --after 500 --limit 1000
  hookgate events list --source acme/orders --type hmac.order.created --json | jq '.events[].body'

Exit codes:
  0   success, even if there are no events
  1   the gateway cannot be queried, or its queue does not support inspection
  78  configuration error";

pub(super) const EVENTS_TAIL: &str = "\
Examples:
  hookgate events tail
  hookgate events tail --source acme/orders --json

Exit codes:
  0   the reader closed the output
  1   the gateway cannot be queried, or its queue does not support inspection
  78  configuration error";

pub(super) const EVENTS_SHOW: &str = "\
Examples:
  hookgate events show 17
  hookgate events show 17 --admin 127.0.0.1:9090 | jq -r .body

Exit codes:
  0   success
  1   no event has that sequence number, or the gateway cannot be queried
  78  configuration error";

pub(super) const HISTORY: &str = "\
Examples:
  hookgate history search --tenant acme --state parked
  hookgate history show evt_123 --api https://hookgate.example.com --token file:api.key
  hookgate history replay --source acme/stripe --since 1d

Exit codes:
  0   success
  1   the history cannot be read, or has no such event
  78  configuration error";

pub(super) const HISTORY_SEARCH: &str = "\
Examples:
  hookgate history search --source acme/stripe --since 2h
  hookgate history search --field /data/object/customer=cus_123 --json
  hookgate history search --state waiting --destination acme/app
  hookgate history search --type 'github.*' --follow

Exit codes:
  0   success, even if no event matches
  1   the history cannot be read
  78  configuration error";

pub(super) const HISTORY_SHOW: &str = "\
Examples:
  hookgate history show evt_123
  hookgate history show 1042 --source acme/orders --json

Exit codes:
  0   success
  1   the history cannot be read, or has no such event
  78  configuration error";

pub(super) const HISTORY_REPLAY: &str = "\
The job continues if this command is interrupted; use `hookgate replays cancel` to stop it.

Examples:
  hookgate history replay --source acme/stripe --since 1d --dry-run
  hookgate history replay --source acme/stripe --since 1d --new-key --reason 'wrong totals'
  hookgate history replay --tenant acme --to warehouse --rate 1000 --detach

Exit codes:
  0   the job has completed or was detached, or no job was needed
  1   some events did not arrive, the job was cancelled, or it cannot be created
  78  configuration error";

pub(super) const HISTORY_EXPORT: &str = "\
Examples:
  hookgate history export --tenant acme --since 7d > events.ndjson
  hookgate history export --type 'stripe.invoice.*' | jq -r .payload.body

Exit codes:
  0   success, even if no event matches
  1   the history cannot be read, a payload is damaged, or the output cannot be written
  78  configuration error";

pub(super) const REPLAYS: &str = "\
Examples:
  hookgate replays list
  hookgate replays show 7 --follow
  hookgate replays cancel 7

Exit codes:
  0   success
  1   there is no such job, `cancel` came too late, or a followed job did not complete
  78  configuration error";

pub(super) const HISTORY_ERASE: &str = "\
Examples:
  hookgate history erase evt_123 --source acme/stripe
  hookgate history erase --tenant acme --all --dry-run

Exit codes:
  0   success
  1   the history cannot be changed, has no such event, or has it in several sources
  78  configuration error";

pub(super) const REJECTS: &str = "\
Examples:
  hookgate rejects list --source acme/orders
  hookgate rejects show

Exit codes:
  0   success
  1   the gateway cannot be queried, or has no such source or rejection
  78  configuration error";

pub(super) const REJECTS_LIST: &str = "\
Examples:
  hookgate rejects list
  hookgate rejects list --status 404
  hookgate rejects list --source acme/orders --json | jq '.rejects[].explanation'

Exit codes:
  0   success, even if there are no rejections
  1   the gateway cannot be queried, or has no such source
  78  configuration error";

pub(super) const REJECTS_SHOW: &str = "\
Examples:
  hookgate rejects show --source acme/orders
  hookgate rejects show 019b5b7e-3c1a-7d42-9f60-5a1c2e8d7b34 --json

Exit codes:
  0   success
  1   the gateway has no record of that rejection, or cannot be queried
  78  configuration error";

pub(super) const QUEUE: &str = "\
Examples:
  hookgate queue keys new
  eval \"$(hookgate queue keys new billing)\"

Exit codes:
  0   the key was created (any remaining steps are listed on standard error)
  1   a key with that id already exists, or the key's file cannot be written
  78  the configuration cannot be read, or does not use the embedded queue";

pub(super) const CLAIMS: &str = "\
Examples:
  hookgate claims show acme/orders/evt_1
  hookgate claims forget acme/orders/evt_1

Exit codes:
  0   success
  1   the event has no claim or is still being processed, or the store cannot be queried
  78  configuration error";

pub(super) const CLAIMS_SHOW: &str = "\
Examples:
  hookgate claims show acme/orders/evt_1
  hookgate claims show acme.orders.evt_1 --json

Exit codes:
  0   success
  1   the event has no claim, or the store cannot be queried
  78  configuration error";

pub(super) const CLAIMS_FORGET: &str = "\
Examples:
  hookgate claims forget acme/orders/evt_1
  hookgate claims forget acme/orders/evt_1 acme/orders/evt_2

Exit codes:
  0   the next delivery of each event will be queued again
  1   an event has no claim or is still being processed, or the store cannot be queried
  78  configuration error";

pub(super) const DEV: &str = "\
Examples:
  hookgate dev create-tables --config hookgate.toml

Exit codes:
  0   success
  1   the table or the queues could not be created
  78  configuration error";

pub(super) const DEV_CREATE_TABLES: &str = "\
Examples:
  hookgate dev create-tables
  hookgate dev create-tables --config hookgate.toml

Exit codes:
  0   the table of claims and the queues exist; a warning names any other resource that was not prepared
  1   the table of claims or the queues could not be created
  78  configuration error";

pub(super) const SEND: &str = "\
Examples:
  hookgate send
  hookgate send acme/orders
  hookgate send acme/orders --id evt_1 --count 2
  hookgate send acme/orders --to https://hooks.example.com --body order.json
  hookgate send shop/github --api https://hookgate.example.com --token file:shop.key

Exit codes:
  0  every response had a 2xx status
  1  a response had another status, or nothing could be sent";

pub(super) const LISTEN: &str = "\
Examples:
  hookgate listen acme/github --to http://localhost:3000/hooks
  hookgate listen shop/stripe --api https://hookgate.example.com --token file:shop.key
  hookgate listen --after 0 --body

Exit codes:
  0   the reader closed the output
  1   the gateway cannot be queried at startup, or it rejects the token
  78  configuration error";

pub(super) const RECORD: &str = "\
Examples:
  hookgate record
  hookgate record acme/github --out tests/github --listen 127.0.0.1:9000
  hookgate record send deliveries

Exit codes:
  0   never returned, because the command runs until it is interrupted
  1   the command cannot listen on the address, or the directory is not writable
  78  configuration error";

pub(super) const RECORD_SEND: &str = "\
Examples:
  hookgate record send deliveries
  hookgate record send deliveries/000007-acme.stripe.json --sign

Exit codes:
  0   every response was as its file expects: 2xx if valid, 4xx if invalid
  1   a response was unexpected, or a delivery could not be read or sent
  78  configuration error";

pub(super) const PROVIDERS: &str = "\
Examples:
  hookgate providers
  hookgate providers --json | jq -r '.providers[].name'

Exit codes:
  0   success
  1   the plugin directory cannot be read
  78  configuration error";

pub(super) const PLUGIN: &str = "\
Examples:
  hookgate plugin new acme
  hookgate plugin build acme --out plugins
  hookgate plugin test plugins/acme.wasm --vectors acme/vectors.json
  hookgate plugin upload plugins/acme.wasm

Exit codes:
  0  success
  1  failure, such as a failed test vector or a file that is not a plugin";

pub(super) const PLUGIN_NEW: &str = "\
Examples:
  hookgate plugin new acme
  hookgate plugin new acme --like stripe --out plugins/acme
  hookgate plugin new acme --preset --request captured.http --secret file:acme.key --out plugins/acme.json
  hookgate plugin new shorten --transform

Exit codes:
  0  the crate or preset was created
  1  the files could not be written, or no signature scheme matches the request";

pub(super) const PLUGIN_BUILD: &str = "\
Examples:
  hookgate plugin build acme
  hookgate plugin build acme --out plugins

Exit codes:
  0  all plugins were built
  1  a plugin could not be built";

pub(super) const PLUGIN_INSPECT: &str = "\
Examples:
  hookgate plugin inspect github
  hookgate plugin inspect plugins/acme.wasm
  hookgate plugin inspect plugins/acme.json

Exit codes:
  0  success
  1  the file is neither a plugin nor a preset";

pub(super) const PLUGIN_TEST: &str = "\
Examples:
  hookgate plugin test plugins/acme.wasm --vectors acme/vectors.json --explain
  hookgate plugin test hmac --vectors vectors.json --options options.json
  hookgate plugin test calendly --vectors vectors.json
  hookgate plugin test github --vectors deliveries
  hookgate plugin test transforms/shorten.wasm --examples shorten/examples

The fields of vectors and options are described in docs/guides/plugins.md.

Exit codes:
  0  all vectors or examples had their expected results
  1  one of them failed, none was run, or a file is unusable";

pub(super) const PLUGIN_BENCH: &str = "\
Examples:
  hookgate plugin bench plugins/acme.wasm
  hookgate plugin bench hmac --vectors vectors.json --options options.json

Exit codes:
  0  success
  1  the plugin cannot be loaded, or there is no valid delivery to measure";

pub(super) const PLUGIN_EXPORT: &str = "\
Examples:
  hookgate plugin export calendly --out plugins
  hookgate plugin export --out all-providers

Exit codes:
  0  the files were written or already existed
  1  a name is unknown, a different file already exists, or a file could not be written";

pub(super) const PLUGIN_UPLOADS: &str = "\
Examples:
  hookgate plugin upload plugins/acme.wasm --dry-run
  hookgate plugin upload acme.json --api https://hookgate.internal --token file:admin.key
  hookgate plugin list
  hookgate plugin list acme --json
  hookgate plugin rollback acme
  hookgate plugin delete acme

Exit codes:
  0   success
  1   the file is unusable, the API cannot be reached, or the change would break a source
  78  configuration error";

pub(super) const COMPLETIONS: &str = "\
Examples:
  hookgate completions bash > /etc/bash_completion.d/hookgate
  hookgate completions zsh > ~/.zfunc/_hookgate

Exit codes:
  0  success
  1  the script could not be written";

pub(super) const MAN: &str = "\
Examples:
  hookgate man | man -l -
  hookgate man --out /usr/local/share/man/man1

Exit codes:
  0  success
  1  the pages could not be written";

#[cfg(test)]
mod tests {
    use clap::{Command, CommandFactory};

    use crate::cli::Cli;

    fn visit_commands(command: &Command, path: &str, each: &mut dyn FnMut(&str, &Command)) {
        each(path, command);
        for below in command
            .get_subcommands()
            .filter(|below| !below.is_hide_set())
        {
            visit_commands(below, &format!("{path} {}", below.get_name()), each);
        }
    }

    #[test]
    fn every_help_has_examples_of_its_own_command_and_exit_codes() {
        let mut command_count = 0;
        visit_commands(&Cli::command(), "hookgate", &mut |path, command| {
            let help = command.get_after_help().map(ToString::to_string);
            let help = help.unwrap_or_else(|| panic!("`{path} --help` ends without examples"));
            assert!(help.contains("Examples:\n"), "{path}: {help}");
            assert!(help.contains("Exit codes:\n  0 "), "{path}: {help}");
            let subcommand = path.trim_start_matches("hookgate ");
            assert!(
                path == "hookgate" || help.contains(subcommand),
                "{path}: {help}"
            );
            command_count += 1;
        });
        assert!(command_count > 20, "{command_count} commands");
    }
}

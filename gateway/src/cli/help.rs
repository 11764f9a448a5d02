//! The examples and exit codes at the end of each command's `--help`. A test checks that every command has both.

pub(super) const HOOKGATE: &str = "\
Examples:
  hookgate init
  hookgate check
  hookgate serve
  hookgate send acme/github

Exit codes:
  0   it went well
  1   it did not: standard error says why
  2   the command line is not understood
  78  the configuration is at fault
Each command's help says which of them it has.";

pub(super) const INIT: &str = "\
Examples:
  hookgate init
  hookgate init --config /etc/hookgate/hookgate.toml

Exit codes:
  0  the files are written; a secret that was there is kept
  1  the configuration is there already, or its folder cannot be written to";

pub(super) const SERVE: &str = "\
Examples:
  hookgate serve
  hookgate serve --config /etc/hookgate/hookgate.toml
  AWS_REGION=eu-central-1 hookgate serve --config s3://acme-hookgate/hookgate.toml
  RUST_LOG=info,hookgate=debug hookgate --log-format json serve --config env:HOOKGATE_CONFIG

Exit codes:
  0   it was told to stop, and everything was finished
  1   it could not start, or a second signal ended it
  78  the configuration is at fault: `hookgate check` names every problem";

pub(super) const CHECK: &str = "\
Examples:
  hookgate check
  hookgate check --config /etc/hookgate/hookgate.toml --offline

Exit codes:
  0   no errors; there may be warnings
  78  errors: the gateway would not start, or a source would answer 503";

pub(super) const HEALTH: &str = "\
Examples:
  hookgate health
  hookgate health --admin 127.0.0.1:9090 --json

Exit codes:
  0  the gateway is ready; standard error says what does not work all the same
  1  it is not, or cannot be asked";

pub(super) const EVENTS: &str = "\
Examples:
  hookgate events list --source acme/orders
  hookgate events tail
  hookgate events show 17

Exit codes:
  0   what was asked for is printed
  1   the gateway cannot be asked, or its queue cannot be looked into
  78  the configuration is at fault";

pub(super) const EVENTS_LIST: &str = "\
Examples:
  hookgate events list
  hookgate events list --after 500 --limit 1000
  hookgate events list --source acme/orders --type hmac.order.created --json | jq '.events[].body'

Exit codes:
  0   the events are printed, also where there are none
  1   the gateway cannot be asked, or its queue cannot be looked into
  78  the configuration is at fault";

pub(super) const EVENTS_TAIL: &str = "\
Examples:
  hookgate events tail
  hookgate events tail --source acme/orders --json

Exit codes:
  0   whoever reads the output closed it
  1   the gateway cannot be asked, or its queue cannot be looked into
  78  the configuration is at fault";

pub(super) const EVENTS_SHOW: &str = "\
Examples:
  hookgate events show 17
  hookgate events show 17 --admin 127.0.0.1:9090 | jq -r .body

Exit codes:
  0   the event is printed
  1   there is none of that sequence, or the gateway cannot be asked
  78  the configuration is at fault";

pub(super) const REJECTS: &str = "\
Examples:
  hookgate rejects list --source acme/orders
  hookgate rejects show

Exit codes:
  0   what was asked for is printed
  1   the gateway cannot be asked, or has nothing of it
  78  the configuration is at fault";

pub(super) const REJECTS_LIST: &str = "\
Examples:
  hookgate rejects list
  hookgate rejects list --status 404
  hookgate rejects list --source acme/orders --json | jq '.rejects[].explanation'

Exit codes:
  0   the refusals are printed, also where there are none
  1   the gateway cannot be asked, or serves no such source
  78  the configuration is at fault";

pub(super) const REJECTS_SHOW: &str = "\
Examples:
  hookgate rejects show --source acme/orders
  hookgate rejects show 019b5b7e-3c1a-7d42-9f60-5a1c2e8d7b34 --json

Exit codes:
  0   the refusal is printed
  1   it is not kept, or the gateway cannot be asked
  78  the configuration is at fault";

pub(super) const QUEUE: &str = "\
Examples:
  hookgate queue keys new
  eval \"$(hookgate queue keys new billing)\"

Exit codes:
  0   the key is made; standard error says what is left to do
  1   it is not: a key of that id exists, or its file cannot be written
  78  the configuration cannot be read, or its queue is not the embedded one";

pub(super) const CLAIMS: &str = "\
Examples:
  hookgate claims show acme/orders/evt_1
  hookgate claims forget acme/orders/evt_1

Exit codes:
  0   it is printed, or done
  1   nothing is known of the event, it is still at work, or the store cannot be asked
  78  the configuration is at fault";

pub(super) const CLAIMS_SHOW: &str = "\
Examples:
  hookgate claims show acme/orders/evt_1
  hookgate claims show acme.orders.evt_1 --json

Exit codes:
  0   the claim is printed
  1   nothing is known of the event, or the store cannot be asked
  78  the configuration is at fault";

pub(super) const CLAIMS_FORGET: &str = "\
Examples:
  hookgate claims forget acme/orders/evt_1

Exit codes:
  0   the next delivery of the event is sent once more
  1   nothing is known of the event, it is still at work, or the store cannot be asked
  78  the configuration is at fault";

pub(super) const DEV: &str = "\
Examples:
  hookgate dev create-tables --config hookgate.toml

Exit codes:
  0   they are there
  1   they could not be made
  78  the configuration is at fault";

pub(super) const DEV_CREATE_TABLES: &str = "\
Examples:
  hookgate dev create-tables
  hookgate dev create-tables --config hookgate.toml

Exit codes:
  0   table and queues are there, from now on or from before
  1   they could not be made
  78  the configuration is at fault";

pub(super) const SEND: &str = "\
Examples:
  hookgate send
  hookgate send acme/orders
  hookgate send acme/orders --id evt_1 --count 2
  hookgate send acme/orders --to https://hooks.example.com --body order.json

Exit codes:
  0  every answer was a 2xx
  1  one was not, or nothing could be sent";

pub(super) const LISTEN: &str = "\
Examples:
  hookgate listen acme/github --to http://localhost:3000/hooks
  hookgate listen --after 0 --body

Exit codes:
  0   whoever reads the output closed it
  1   the gateway cannot be asked at the start, or its queue cannot be looked into
  78  the configuration is at fault";

pub(super) const RECORD: &str = "\
Examples:
  hookgate record
  hookgate record acme/github --out tests/github --listen 127.0.0.1:9000

Exit codes:
  0   never: it runs until it is interrupted
  1   it cannot listen, or its directory cannot be written to
  78  the configuration is at fault";

pub(super) const REPLAY: &str = "\
Examples:
  hookgate replay deliveries
  hookgate replay deliveries/000007-acme.stripe.json --sign

Exit codes:
  0   each was answered as its file expects: 2xx if valid, 4xx if invalid
  1   one was not, or could not be read or sent
  78  the configuration is at fault";

pub(super) const PROVIDERS: &str = "\
Examples:
  hookgate providers
  hookgate providers --json | jq -r '.providers[].name'

Exit codes:
  0   the providers are listed
  1   the plugin directory cannot be read
  78  the configuration is at fault";

pub(super) const PLUGIN: &str = "\
Examples:
  hookgate plugin new acme
  hookgate plugin build acme --out plugins
  hookgate plugin test plugins/acme.wasm --vectors acme/vectors.json

Exit codes:
  0  it went well
  1  it did not: a vector failed, or the file is no plugin";

pub(super) const PLUGIN_NEW: &str = "\
Examples:
  hookgate plugin new acme
  hookgate plugin new acme --like stripe --out plugins/acme
  hookgate plugin new acme --preset --request captured.http --secret file:acme.key --out plugins/acme.json

Exit codes:
  0  the crate or the preset is there
  1  it could not be written, or no way of signing fits the request";

pub(super) const PLUGIN_BUILD: &str = "\
Examples:
  hookgate plugin build acme
  hookgate plugin build acme --out plugins

Exit codes:
  0  every plugin is built
  1  one could not be";

pub(super) const PLUGIN_INSPECT: &str = "\
Examples:
  hookgate plugin inspect github
  hookgate plugin inspect plugins/acme.wasm
  hookgate plugin inspect plugins/acme.json

Exit codes:
  0  it is printed
  1  the file is neither a plugin nor a preset";

pub(super) const PLUGIN_TEST: &str = "\
Examples:
  hookgate plugin test plugins/acme.wasm --vectors acme/vectors.json --explain
  hookgate plugin test hmac --vectors vectors.json --options options.json
  hookgate plugin test calendly --vectors vectors.json
  hookgate plugin test github --vectors deliveries

The fields of both files are described in docs/guides/plugins.md.

Exit codes:
  0  all vectors came out as they say
  1  one did not, none was run, or a file cannot be used";

pub(super) const PLUGIN_BENCH: &str = "\
Examples:
  hookgate plugin bench plugins/acme.wasm
  hookgate plugin bench hmac --vectors vectors.json --options options.json

Exit codes:
  0  it is measured
  1  the plugin cannot be loaded, or nothing it accepts is at hand";

pub(super) const PLUGIN_EXPORT: &str = "\
Examples:
  hookgate plugin export calendly --out plugins
  hookgate plugin export --out all-providers

Exit codes:
  0  the files are there
  1  a name is unknown, another file is in the way, or one could not be written";

pub(super) const COMPLETIONS: &str = "\
Examples:
  hookgate completions bash > /etc/bash_completion.d/hookgate
  hookgate completions zsh > ~/.zfunc/_hookgate

Exit codes:
  0  they are printed
  1  they could not be";

pub(super) const MAN: &str = "\
Examples:
  hookgate man | man -l -
  hookgate man --out /usr/local/share/man/man1

Exit codes:
  0  the pages are written
  1  they could not be";

#[cfg(test)]
mod tests {
    use clap::{Command, CommandFactory};

    use crate::cli::Cli;

    fn every(command: &Command, path: &str, each: &mut dyn FnMut(&str, &Command)) {
        each(path, command);
        for below in command.get_subcommands() {
            every(below, &format!("{path} {}", below.get_name()), each);
        }
    }

    #[test]
    fn every_help_has_examples_of_its_own_command_and_exit_codes() {
        let mut seen = 0;
        every(&Cli::command(), "hookgate", &mut |path, command| {
            let help = command.get_after_help().map(ToString::to_string);
            let help = help.unwrap_or_else(|| panic!("`{path} --help` ends without examples"));
            assert!(help.contains("Examples:\n"), "{path}: {help}");
            assert!(help.contains("Exit codes:\n  0 "), "{path}: {help}");
            let own = path.trim_start_matches("hookgate ");
            assert!(path == "hookgate" || help.contains(own), "{path}: {help}");
            seen += 1;
        });
        assert!(seen > 20, "{seen} commands");
    }
}

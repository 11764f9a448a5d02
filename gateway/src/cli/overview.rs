//! The help of `hookgate` itself, which groups the commands by task. clap can only print them as one list.

pub(super) const HELP_TEMPLATE: &str = "\
{about}

{usage-heading} {usage}

Set up and run:
  init          Create a configuration and secrets for one provider and your application
  check         Check a configuration and its plugins, secrets and backends
  serve         Receive webhooks and deliver their events
  relay         Publish the rows of a PostgreSQL outbox table
  providers     List the available providers

Find out what happened:
  status        Show the sources, queue, destinations and parked keys
  health        Check whether a running gateway is ready
  history       Search, show, replay, export or erase past events
  rejects       Show which deliveries were rejected and why
  events        Inspect the events that are in the queue now

Repair deliveries:
  parked        Inspect, retry, skip or drop events that failed permanently
  replays       Follow or cancel the jobs of `history replay`
  claims        Show an event's deduplication record, or allow it to be queued again

Manage tenants:
  tenants       List, create, pause, delete, export or apply tenants, or set their limits
  sources       List, create, change or delete a tenant's sources
  destinations  List, create, test, pause or resume destinations
  routes        List, create, change or test routes
  accounts      Bind the accounts of a shared source to tenants
  tokens        List, create or revoke the tokens of the management API

Develop:
  send          Send a signed sample event to a gateway
  listen        Forward copies of a gateway's events to your application
  record        Save raw deliveries as files, or send those files to a gateway
  plugin        Build, inspect, test and upload plugins
  dev           Create resources in an AWS emulator

Maintain the stores:
  backup        Copy all stores on this machine to a directory
  restore       Verify a backup and restore its stores
  repair        Keep all that is intact in a damaged store
  stores        Continue after the loss of a store
  migrate       Create or upgrade Hookgate's tables
  queue         Manage consumers' access to the embedded queue

Get help:
  help          Print the help of a command
  man           Print or write the manual pages
  completions   Print a shell completion script

Options:
{options}{after-help}";

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::HELP_TEMPLATE;
    use crate::cli::Cli;

    #[test]
    fn every_command_is_listed_once() {
        let mut program = Cli::command();
        program.build();
        let mut commands: Vec<_> = program
            .get_subcommands()
            .filter(|command| !command.is_hide_set())
            .map(clap::Command::get_name)
            .collect();
        let lines = HELP_TEMPLATE
            .lines()
            .filter_map(|line| line.strip_prefix("  "));
        let mut listed_commands: Vec<_> = lines.filter_map(|line| line.split(' ').next()).collect();
        commands.sort_unstable();
        listed_commands.sort_unstable();
        assert_eq!(listed_commands, commands);
    }
}

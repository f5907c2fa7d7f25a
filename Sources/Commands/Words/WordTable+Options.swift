extension WordTable {
  /// Aliases and hints for options that a command lacks, by the commands or nouns that they apply to; "*" is every command.
  /// The first row wins whose recommended options the command has. ARGUMENT stands for a surplus argument, and OPTION
  /// for any other unknown option.
  static var options: WordTable {
    WordTable(sections: [
      "job run, job submit, job create": """
      --name --job-name -J --label : `--id NAME` names a job; the same id never creates a second job
      --rm : omit it: a job's directory is always removed, and its record stays until `job delete ID`
      --restart : `--retries N` repeats a failed job; `service create NAME COMMAND` keeps a program running
      --replicas --count --parallelism --completions -a --parallel --each --foreach --for-each --matrix : `--array 1-N` \
      or `--each-line FILE` makes several jobs
      --date --logical-date --execution-date : use `--template NAME --scheduled-at DATE`
      --delay --at --in --eta --countdown --begin --start-at : use `--run-at +5m` or `--run-at '2027-01-05 09:00'`
      --expires --deadline : `--start-before TIME` limits the wait, and `--timeout DURATION` the run
      --depends-on --depends --dependency --needs --requires : use `--after ID`
      --cron --every --schedule --interval : `schedule create NAME --cron EXPR COMMAND` runs a job regularly
      --wait --follow --attach --watch --sync : `run COMMAND` waits for the job and prints its output
      --background --async --no-wait --bg : `job submit COMMAND` does not wait
      -d --detach : `job submit COMMAND` never waits, and needs no option for that
      --node --nodelist --host --on : use `--require node=NAME`
      --all-nodes --nodes : use `--each-node`
      -v --volume --mount --copy --upload : `--input PATH` sends files, and `--artifact PATH` collects them
      -f : `--file FILE` runs a script, and `--pipeline FILE` a YAML file
      --var --meta --field -F : `--param NAME=VALUE` sets a template's parameter, and `--env NAME=VALUE` a variable
      --rate --rate-limit --concurrency : use `--limit KEY:10/m` or `--limit KEY:2`, or `runner set NAME` for all jobs
      -p : use `--priority N`, or `--runner NAME` for a partition; there is no port mapping
      """,
      "job list": """
      -a -A : jobs in every state are listed; `--all` lifts the limit of 50
      -n --last -L = --limit
      --tail : use `--limit N`
      -f --filter --state -s --failed --running --queued --pending : use `--status STATE`, `--runner NAME` or \
      `--search TEXT`
      --name --grep --id : use `--search TEXT`
      -u --user : use `--caller cli:USER`
      --schedule : `schedule show NAME` lists a schedule's runs
      --param : `template runs NAME --param NAME=VALUE` finds a template's runs
      --no-trunc = --wide
      ARGUMENT : select with `--status STATE` or `--search TEXT`; `job show ID` shows one job
      """,
      "job logs": """
      -u --unit --service --schedule ARGUMENT : use `logs ID`, `service logs NAME` or `schedule logs NAME`
      -p --previous : use `--attempt N`
      """,
      "job stop, job delete, job retry": """
      -y --yes : ids need no confirmation; `--all` acts on every job that the filters select, without asking
      --failed : use `--status failed`
      """,
      "job stop, job delete": """
      -f --force -s --signal -9 : `job stop ID` sends SIGTERM and then SIGKILL; `job delete ID` then deletes the job
      """,
      "schedule create, schedule update": """
      --schedule = --cron
      --at --daily --hourly --on-calendar : use `--cron '0 3 * * *'` or `--cron @daily`
      --interval --period = --every
      --timezone --tz = --time-zone
      --zone : use `--time-zone ZONE`
      --concurrency-policy --no-overlap --prohibit-overlap : use `--overlap skip`
      --paused --suspend --disabled --disable --enable : use `schedule pause NAME` or `schedule resume NAME`
      --node : use `--require node=NAME`
      --each-node --all-nodes --nodes : a schedule starts one job; create one for each node, with `--require node=NAME`
      ARGUMENT : quote the time and the command: `schedule create NAME --cron '0 3 * * *' 'COMMAND'`
      """,
      "service create, service update": """
      --numprocs = --count
      --replicas --instances --copies --scale -n : `--count N` sets the copies on each node
      --restart --autorestart --autostart --restart-condition : omit it: a service always starts, and always restarts
      --mode --global --all-nodes : use `--nodes all`
      --health-cmd = --check
      --healthcheck --health-check --health : use `--check COMMAND`
      --health-interval = --check-interval
      --health-timeout = --check-timeout
      --health-start-period = --check-start-period
      --stop-timeout --stop-grace-period --grace-period = --stop-grace
      --constraint --require : `--node NAME` picks a node, and `runner set NAME --require LABEL` selects by label
      --env-add = --env
      --after --depends-on --needs --requires --order --priority : services have no order; let the program wait for \
      what it needs, as in 'until pg_isready; do sleep 1; done; exec ./web'
      --force : `service restart NAME` replaces the copies
      -v --volume --mount : a service sees its node's files; `--directory PATH` sets where it starts
      """,
      "service scale": """
      --replicas --count : the number is an argument: `service scale NAME COUNT`
      """,
      "service delete, schedule delete, template delete, secret delete, webhook delete, key revoke": """
      -y --yes -f --force : omit it: the command does not ask
      """,
      "schedule backfill": """
      --start --start-date -s --since = --from
      --end --end-date -e --until = --to
      --concurrency --max-active-runs -j -P : use `--parallel N`
      """,
      "schedule logs": """
      --since --until : use `--tail N`
      """,
      "runner show, runner status": """
      OPTION : `runner set NAME` changes a runner's settings
      """,
      "runner register, runner set": """
      --parallel = --concurrency
      -c --max-jobs --jobs -j --slots : use `--concurrency N`
      --rate-limit = --rate
      --timeout : use `--default-timeout DURATION`
      """,
      "secret set": """
      --value --body -b --from-literal --from-file --file -f --stdin ARGUMENT : the value is read from standard input, \
      which keeps it out of the shell's history: `secret set NAME` prompts for it, or add < FILE
      """,
      "key create": """
      --role --scopes --read-only --admin : use `--scope admin`, or user, register, read or worker
      """,
      "webhook create, webhook update": """
      --events --on : use `--event NAME`, once for each event
      --slack --type --email : use `--url URL` with `--format FORMAT`
      ARGUMENT : pass the address with `--url URL`
      """,
      "apply": """
      --filename = --file
      --diff --plan : use `--dry-run`
      --validate : use `--check`
      -k -R --recursive ARGUMENT : use `--file FILE`, once for each file
      """,
      "job wait": """
      --runner -r --queue -q --all --status : to wait for a queue, pass it the ids that \
      `job list --runner NAME --status queued,running --all --quiet` prints
      """,
      "job": """
      --failed --running --queued --pending : `job list --status failed` lists the jobs in one state
      --context : `job list --context NAME` lists the jobs of a context, and `--profile NAME` selects a cluster
      """,
      "job wait, job result": """
      --timeout -t : the wait has no limit; run the command under timeout(1)
      """,
      "events": """
      --since --until : use `--limit N`
      """,
      "node": """
      -d --detach --daemon --background : a node runs in the foreground; use systemctl start hero-supervisor
      -p --port --bind --listen --host : use `--api HOST:PORT`
      -c : use `--config FILE`
      --dev : omit it: `node` needs no configuration
      --postgres : `cluster init --postgres URL` sets up a node with PostgreSQL
      ARGUMENT : `node` alone runs a node; `node list` and `cluster status` show the nodes
      """,
      "schedule, service, runner, template, secret, key, webhook, profile": """
      --name : the name is an argument, not an option
      """,
      "*": """
      --cpus --cpu -c --cpus-per-task --cores : use `--resource cpus=N`
      --memory --mem -m : use `--resource memory=2GiB`
      --gpus --gpu --gres : use `--resource gpus=N`
      --workdir -w --cwd --chdir --working-directory = --directory
      --dir : use `--directory PATH`
      --env-file --environment --setenv --export -E : use `--env NAME=VALUE`, once for each variable
      --secret : `--secret-env VAR=NAME` passes a value that `secret set NAME --runner RUNNER` has stored
      --max-retries --backoff-limit = --retries
      --retry --attempts --tries : use `--retries N`
      --retry-delay : `--backoff DURATION` sets the first delay, which then doubles
      --time --time-limit --max-time : use `--timeout DURATION`
      --constraint --selector --node-selector : use `--require LABEL`
      --command --cmd --exec --wrap --entrypoint --payload : the command is the last argument, in quotes; \
      `--file FILE` reads a script
      --script -f : use `--file FILE`
      --image : there are no images; `--executor NAME` can select a container, see docs/guides/environments.md
      -u --user --sandbox : `--executor NAME` selects the user and the sandbox, see docs/operations/sandbox.md
      -p --publish --port --expose : there is no port mapping: a program listens on its node; try `--env PORT=8000`
      -i -it -ti --interactive --tty --pty : jobs have no terminal; `--stdin -` passes standard input
      -n --lines = --tail
      --last : use `--tail N`
      -n --tail --lines --last : use `--limit N`
      -t : use `--timestamps`
      --stderr --stdout : use `--stream stderr` or `--stream stdout`
      -w -f --follow : use `--watch`
      -w --watch -F : use `--follow`
      -w --watch : run the command under watch(1), or see `events --follow`
      -d --detach --no-block : use `--no-wait`
      --wait : omit it: the command waits unless you pass `--no-wait`
      -f --force : use `--yes`
      --ttl = --expires-in
      --expires --expiry : use `--expires-in DURATION`
      --format --jq --template : use `--output json`, and filter it with jq
      -o --output --format --jq : use `--json`, and filter it with jq
      --queue -Q -q --group -g --partition -n --namespace : runners group the work: `--runner NAME`
      -A --all-namespaces -n --namespace : there are no namespaces; `--profile NAME` selects a cluster
      -H --host --server --address --addr --url --broker : use `--endpoint HOST:PORT`
      --context --kubeconfig : use `--profile NAME`
      --token --api-key --key --password : no option takes a key; use `--secret-file FILE` or HERO_SECRET
      --data-dir : set HERO_DATA_DIR, or use `--endpoint unix:PATH`
      -k --insecure : certificates are always checked; `--ca-file FILE` names the authority
      -v -V : `version` prints the version; there is no verbose mode
      """,
    ])
  }
}

extension WordTable {
  /// Command words, by the command that precedes them. A real command always wins. The section "*" gives other words
  /// for the verbs of every noun, and applies where the noun's own section has no row.
  static var commands: WordTable {
    WordTable(sections: [
      "": """
      run = job run
      ps squeue = job list
      logs log = job logs
      submit = job submit
      wait = job wait
      retry rerun = job retry
      result = job result
      artifacts = job artifacts
      jobs = job
      schedules cron cronjob cronjobs = schedule
      services svc = service
      runners = runner
      templates = template
      secrets = secret
      keys = key
      webhooks = webhook
      profiles context = profile
      certs = cluster certs
      nodes members sinfo = cluster members
      workers = runner workers
      completion completions = --generate-completion-script
      ls list get list-units list-timers pods sacct : list with `ps`, `service list`, `schedule list` or `node list`
      show inspect describe view cat is-active : use `job show ID`, `service show NAME` or `schedule show NAME`
      create new : use `job submit COMMAND`, `service create NAME COMMAND` or `schedule create NAME --cron EXPR COMMAND`
      add enqueue call batch : `job submit COMMAND` queues a job
      sbatch : `job submit --file SCRIPT` queues a script; see docs/guides/slurm.md
      exec srun shell ssh : `run COMMAND` runs a command on a node, and `run --each-node COMMAND` on all
      at : `job submit --run-at TIME COMMAND` runs a job later
      crontab : `schedule import-crontab FILE` converts a crontab, and `schedule list` shows the schedules
      beat timer timers : `schedule create NAME --cron EXPR COMMAND` runs a job regularly; every node is a scheduler
      backfill : `schedule backfill NAME --from DATE --to DATE` runs a schedule's past firings
      trigger dispatch : use `schedule trigger NAME` or `run --template NAME`
      edit update set patch : use `service update NAME`, `schedule update NAME`, `runner set NAME` or `apply -f FILE`
      rm remove delete del destroy : use `job delete ID`, `service delete NAME` or `schedule delete NAME`; \
      `apply -f FILE --prune` deletes what a file no longer has
      clean prune purge gc reset system : `job delete --status completed --older-than 7d` deletes old jobs
      start : use `service start NAME` or `job start ID`; `node` starts a node
      stop : use `job stop ID`, `service stop NAME` or `runner stop NAME`
      cancel scancel revoke abort : `job stop ID` stops a job
      kill signal : use `job stop ID`, `service stop NAME` or `service signal NAME SIGNAL`
      restart : use `service restart NAME`, `job retry ID` or `cluster restart NODE`
      reload reread daemon-reload : `apply -f FILE` updates definitions; `cluster restart NODE` rereads a configuration
      pause suspend stash : use `runner pause NAME` or `schedule pause NAME`
      resume unpause : use `runner resume NAME` or `schedule resume NAME`
      enable : use `service start NAME` or `schedule resume NAME`; both last across restarts
      disable mask : use `service stop NAME` or `schedule pause NAME`; both last across restarts
      up deploy compose stack : `apply -f FILE` sets up the services and schedules of a file
      down : `service stop NAME` stops a service; to delete all entries of a file, keep only its name: line and run \
      `apply -f FILE --prune`
      scale : use `service scale NAME COUNT` or `runner set NAME --concurrency N`
      rollout rollback revert : use `runner history NAME`, `runner rollback NAME` or `service rollback NAME`
      deployment deployments unit units program process : a program that keeps running is a service: `service list`
      tail follow attach journal : use `logs ID --follow` or `service logs NAME --follow`
      watch monitor : use `ps --watch`, `events --follow` or `cluster top`
      top stats : use `cluster top` for the nodes, or `job overview` for the jobs
      history : use `ps`, `events` or `schedule show NAME`
      cp download : `run --input PATH COMMAND` sends files, and `job artifacts ID` fetches them
      queue queues group : a runner has a queue: `runner status`, `runner create NAME`, \
      `runner set NAME --concurrency N`, `runner pause NAME`
      task tasks container alloc : these are jobs: `run COMMAND`, `ps`, `job show ID`; Python tasks need a worker, \
      see docs/guides/python-workers.md
      python celery : `run --executor python CODE` runs a script; for tasks, see docs/guides/python-tasks.md
      parallel : `run --each-line FILE COMMAND` runs a command for each line, and `runner set NAME --concurrency N` \
      says how many at a time
      pipeline pipelines workflow dag : `run --pipeline FILE` runs a pipeline, and `run --template NAME` a stored one
      array : `run --array 1-10 COMMAND` runs an array
      validate check lint : use `apply --check -f FILE` for definitions, or `config check FILE` for a configuration
      diff plan : `apply -f FILE --dry-run` shows what would change
      import : use `apply -f FILE`, `schedule import-crontab FILE` or `store import FILE`
      doctor info diagnose debug problems cluster-info : `status` shows what needs attention; also see `cluster status`
      ping : `health` checks that a node responds
      alert alerts notify : `webhook create NAME --url URL` sends alerts, with --event job.failed for each failed job; \
      `status` shows the open problems
      login auth connect : `profile add NAME --endpoint NODE --secret-file FILE` saves a key; then `profile use NAME`
      logout : `profile use --none` selects no profile, and `profile delete NAME` deletes its key
      whoami : `rpc key.current` describes the key in use, and `profile list` shows the current profile
      token tokens apikey api-key user users acl : use `key create NAME --scope SCOPE` for the API, or \
      `cluster token create` to add a node
      init setup bootstrap swarm : `cluster init` sets up the first node; `apply --help` shows a file of definitions
      join : `cluster join TOKEN` sets up another node
      drain cordon uncordon : use `cluster drain NODE` or `cluster drain NODE --undo`
      serve server agent daemon dev : `node` runs a node in the foreground
      shutdown : stop a node with systemctl or SIGTERM; `cluster drain NODE --wait` moves its work first
      upgrade : install the new package; `cluster restart --all` then keeps the jobs running
      backup snapshot dump : `store export --output FILE` writes a backup
      restore : `store import FILE` restores a backup
      migrate : `store move --postgres URL` moves to PostgreSQL
      dashboard ui web open browse flower : open a node's API address in a browser, by default http://127.0.0.1:8082/
      metrics : Prometheus metrics are at /metrics of a node's API address; `cluster top` shows the load
      audit : the audit log is part of each node's log; `events` shows what happened to jobs
      api : `rpc METHOD PARAMS` calls the API
      var variable env : `secret set NAME` stores a value, and `run --env NAME=VALUE COMMAND` sets a variable
      build pull push image images : there are no images; see docs/guides/environments.md for jobs in containers
      """,
      "*": """
      ls = list
      view inspect describe get info status = show
      add new = create
      rm remove del = delete
      log = logs
      edit modify change set patch configure ~ update
      destroy drop unset unregister deregister ~ delete
      register define ~ create
      tail follow ~ logs
      cat ~ show
      """,
      "run": """
      list : `ps` lists jobs
      view : `job show ID` shows a job
      watch : `job result ID` waits for a job
      cancel : `job stop ID` stops a job
      rerun : `job retry ID` runs a job again
      download : `job artifacts ID` downloads a job's files
      delete : `job delete ID` deletes a job
      """,
      "job": """
      ps = job list
      cancel = job stop
      rerun = job retry
      output = job logs
      download = job artifacts
      add new enqueue queue : `job submit COMMAND` queues a job
      exec : `job run COMMAND` runs a job
      update : a job cannot be changed; `job stop ID` stops it, and `job start ID --now` skips its delay
      kill abort terminate signal : `job stop ID` sends SIGTERM, and then SIGKILL
      restart requeue resubmit : `job retry ID` runs an ended job again; `job stop ID` ends a running one
      pause suspend hold : a job cannot be paused; `runner pause NAME` holds a runner's queued jobs
      resume unpause release : use `runner resume NAME`, or `job run --pipeline FILE --resume ID` for a pipeline
      tail follow attach watch : use `job logs ID --follow` or `job list --watch`
      history attempts allocs : `job show ID` lists a job's attempts, and `job list` the latest jobs
      search find failed : use `job list --search TEXT` or `job list --status failed`
      stats top summary : use `job overview` or `job count`
      clean prune purge gc : `job delete --status completed --older-than 7d` deletes old jobs
      dispatch trigger : use `job run --template NAME --param NAME=VALUE` or `schedule trigger NAME`
      schedule periodic cron : use `schedule create NAME --cron EXPR COMMAND` or `job submit --run-at TIME COMMAND`
      validate plan check : `apply --check -f FILE` checks a pipeline or a file of definitions
      cp : `job run --input PATH COMMAND` sends files, and `job artifacts ID` fetches them
      """,
      "schedule": """
      disable suspend = schedule pause
      enable unpause = schedule resume
      run run-now exec fire force : `schedule trigger NAME` runs a schedule now; \
      `schedule create NAME --cron EXPR COMMAND` creates one
      start : `schedule trigger NAME` runs it now, and `schedule resume NAME` ends a pause
      stop cancel kill : `schedule pause NAME` prevents further runs, and `job stop ID` stops one that has started
      history runs next : `schedule show NAME` shows the last runs and the next times
      import crontab : `schedule import-crontab FILE` converts a crontab
      export apply : `export` prints the definitions, and `apply -f FILE` sets them
      """,
      "service": """
      undo revert = service rollback
      ps top health is-active : `service list` shows all services, and `service show NAME` the copies of one
      run deploy up install : `service create NAME COMMAND` creates and starts a service; `apply -f FILE` reads a file
      enable resume unpause : `service start NAME` starts a service, and it stays started across restarts
      disable pause suspend : `service stop NAME` stops a service, and it stays stopped across restarts
      down : `service stop NAME` stops a service, and `service delete NAME` also deletes it
      kill : use `service stop NAME` or `service signal NAME SIGNAL`
      reload : `service signal NAME HUP` sends a signal, and `service restart NAME` replaces the copies
      rollout history : use `service show NAME`, `service restart NAME` or `service rollback NAME`
      exec attach : `service logs NAME --follow` shows the output; `run --require node=NODE COMMAND` runs on its node
      export apply : `export` prints the definitions, and `apply -f FILE` sets them
      """,
      "runner": """
      create = runner register
      update = runner set
      delete unregister = runner remove
      unpause = runner resume
      deployments releases = runner history
      undo revert = runner rollback
      logs : `job logs --runner NAME` prints the output of a runner's jobs
      jobs ps : `job list --runner NAME` lists a runner's jobs
      scale concurrency limit : use `runner set NAME --concurrency N` or `runner set NAME --rate 10/1m`
      disable suspend drain : `runner pause NAME` starts no more jobs; `runner stop NAME` also waits for running ones
      enable restart : `runner resume NAME` ends a pause, and `runner start NAME` starts a stopped runner
      wait join : pass `job wait` the ids that `job list --runner NAME --status queued,running --all --quiet` prints
      purge clear flush : `job stop --runner NAME --status queued` cancels the queued jobs
      """,
      "template": """
      create update apply : templates are defined in a file: `apply -f FILE`
      history : `template runs NAME` lists a template's runs
      run start trigger submit : `run --template NAME --param NAME=VALUE` runs a template
      export : `export` prints the definitions
      """,
      "secret": """
      create update put rotate : `secret set NAME` creates or replaces a secret, with the value on standard input
      show read reveal : only jobs can read a value: `run --secret-env VAR=NAME COMMAND`; `secret list` shows the names
      """,
      "key": """
      delete = key revoke
      generate gen issue ~ create
      update rotate renew : a key cannot be changed; use `key create NAME --scope SCOPE`, then `key revoke OLD`
      """,
      "webhook": """
      ping send trigger ~ test
      logs deliveries : `webhook show NAME` shows the delivery counts and the last problem
      pause disable stop : a webhook cannot be paused; `webhook delete NAME` deletes it
      """,
      "profile": """
      create = profile add
      delete = profile remove
      switch select = profile use
      current = profile show
      update : `profile add NAME --endpoint NODE --force` replaces a profile; `profile use NAME` selects one
      """,
      "node": """
      list ls = cluster members
      drain = cluster drain
      show status inspect describe info get : use `node list` for all nodes, or `cluster status` for details
      start run up serve : `node` alone runs a node in the foreground
      stop down shutdown : stop a node with systemctl or SIGTERM; `cluster drain NODE --wait` moves its work first
      create add join init : `cluster init` sets up the first node, and `cluster join TOKEN` each other one
      update set label edit : a node's settings are in its configuration: `config show`, then `cluster restart NODE`
      delete rm remove leave decommission forget purge : `cluster decommission NODE` removes a running node, \
      and `cluster forget NODE` one that is gone
      cordon uncordon undrain eligibility : use `cluster drain NODE` or `cluster drain NODE --undo`
      restart reload : `cluster restart NODE` restarts a node and keeps its jobs running
      top stats : `cluster top` shows the load of the nodes
      ps jobs : `ps --node NODE` lists a node's jobs
      logs log : a node logs to standard error, or to the journal: journalctl -u hero-supervisor
      health ping : `health` checks that a node responds
      """,
      "worker": """
      list ls status show = runner workers
      start run create add register : `worker --runner NAME` runs a worker in the foreground
      stop delete rm remove : stop a worker with SIGTERM; `runner pause NAME` gives it no more jobs
      """,
      "cluster": """
      list nodes = cluster members
      show = cluster status
      tokens join-token = cluster token
      create bootstrap setup : `cluster init` sets up the first node
      add add-node invite : `cluster token create` prints a token, which `cluster join TOKEN` takes on the new node
      delete leave force-leave remove-node : `cluster decommission NODE` removes a running node, \
      and `cluster forget NODE` one that is gone
      cordon uncordon undrain : use `cluster drain NODE` or `cluster drain NODE --undo`
      health check doctor : `status` shows what needs attention
      upgrade update reload : after a change of package or configuration, run `cluster restart --all`
      backup restore : use `store export --cluster --output FILE` or `store import FILE`
      """,
      "cluster token": """
      delete = cluster token revoke
      """,
      "cluster certs": """
      create generate renew update : `cluster certs init --out DIR` creates the authority, and \
      `cluster certs issue NAME --authority DIR` a certificate
      delete ~ revoke
      """,
      "store": """
      backup dump snapshot save ~ export
      restore load ~ import
      migrate ~ move
      vacuum gc prune ~ compact
      show : `cluster status` shows the store and its state
      """,
      "config": """
      validate lint test = config check
      list dump print = config show
      update init create reload : edit the configuration file, then run `config check FILE` and `cluster restart NODE`
      use-context get-contexts current-context set-context : use `profile list`, `profile use NAME` or `profile add`
      """,
    ])
  }
}

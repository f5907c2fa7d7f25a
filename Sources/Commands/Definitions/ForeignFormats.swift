/// The files of other tools whose structure differs so much that errors about single keys would not help.
enum ForeignFormats {
  /// Returns what the file is, and how to write the same here.
  static func recognise(_ document: YAMLValue) -> (format: String, advice: [String])? {
    if document["apiVersion"] != nil, let kind = document["kind"]?.text {
      let advice =
        switch kind {
        case "CronJob": schedule
        case "Job", "Workflow": pipeline
        default: service
        }
      return ("a Kubernetes manifest", advice + ["there are no images; the command runs on a node"])
    }
    guard document["jobs"]?.members.contains(where: { $0.value["steps"] != nil }) == true else { return nil }
    return ("a GitHub Actions workflow", pipeline + (document["on"]?["schedule"] == nil ? [] : scheduledPipeline))
  }

  private static let schedule = [
    "write this for `hero-supervisor apply -f FILE`; overlap may be queue, skip, replace or allow:",
    "  name: shop", "  schedules:",
    #"    backup: {cron: "0 3 * * *", time_zone: UTC, command: /opt/backup, overlap: skip, retries: 3, timeout: 1h}"#,
  ]
  private static let service = [
    "write this for `hero-supervisor apply -f FILE`:", "  name: shop", "  services:",
    "    web: {command: /srv/shop/server, count: 2, env: {MODE: live}, check: curl -fsS localhost:8000}",
  ]
  private static let pipeline = [
    "write each job as one step with one script, for `hero-supervisor run --pipeline FILE`:", "  steps:",
    "    build: {command: make, env: {MODE: live}, timeout: 10m, retries: 2}",
    "    test: {command: make test-$HERO_ITEM, array: [unit, api]}",
    "    clean: {command: make clean, always: true}",
  ]
  private static let scheduledPipeline = [
    "to run it regularly, write this for `hero-supervisor apply -f FILE`:", "  name: shop",
    "  templates: {build: {steps: {build: {command: make}}}}",
    #"  schedules: {nightly: {cron: "0 3 * * *", template: build}}"#,
  ]
}

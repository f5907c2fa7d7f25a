import ExactText
import Gossip
import JSONRPC
import JobModel
import TLS

// The form in which a plan holds each kind of definition: as far as possible, that of its record.

extension RunnerDefaults {
  var stored: JSON { .string(overrides.text) }

  init?(stored: JSON, named name: ExactText) {
    guard let text = stored.stringValue else { return nil }
    self.init(RunnerOverrides(text: text))
  }
}

/// The release is in the plan's `Part`.
extension RunnerDefinition {
  var stored: JSON { ["queue": .string(queue.rawValue), "settings": .string(overrides.text)] }

  init?(stored: JSON, named name: ExactText) {
    guard let queue = stored["queue"]?.stringValue, let text = stored["settings"]?.stringValue else { return nil }
    self.init(
      runner: RunnerName(trusted: name.rawValue), queue: QueueName(trusted: queue),
      overrides: RunnerOverrides(text: text))
  }
}

extension Template {
  var stored: JSON { (try? JSON.parse(body)) ?? .null }

  init?(stored: JSON, named name: ExactText) { self.init(name: TemplateName(trusted: name.rawValue), record: stored) }
}

extension Schedule {
  var stored: JSON { .string(Base64.encode(body)) }

  init?(stored: JSON, named name: ExactText) {
    guard let body = stored.stringValue.flatMap({ Base64.decode($0) }) else { return nil }
    self.init(name: ScheduleName(trusted: name.rawValue), body: body)
  }
}

/// Without its earlier revisions.
extension Service {
  var stored: JSON {
    var bare = self
    (bare.previous, bare.earlier) = (nil, nil)
    return (try? JSON.parse(bare.body)) ?? .null
  }

  init?(stored: JSON, named name: ExactText) {
    self.init(name: ServiceName(trusted: name.rawValue), body: stored.serialized())
  }
}

/// No plan holds a webhook, since it has credentials.
extension StoredWebhook {
  var stored: JSON { .null }

  init?(stored: JSON, named name: ExactText) { nil }
}

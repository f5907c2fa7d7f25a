import EventLoop
import Logging

/// The settings and services that all connections of a listener share.
final class ConnectionSetup: Sendable {
  let loop: EventLoop
  let configuration: HTTPServerConfiguration
  let timeouts: TimeoutsInMilliseconds
  let hosts: HostPolicy
  let crossOrigin: CrossOrigin
  let trustedProxies: TrustedProxies
  /// Whether all clients count as authenticated, because there is no `HTTPServerConfiguration.keyJudge`.
  let trustsAllClients: Bool
  let requestBudget: SharedBudget
  let answerBudget: SharedBudget
  let logger: Logger
  let handler: HTTPHandler

  init(
    loop: EventLoop, configuration: HTTPServerConfiguration, hosts: HostPolicy, requestBudget: SharedBudget,
    answerBudget: SharedBudget, logger: Logger, handler: @escaping HTTPHandler
  ) {
    self.loop = loop
    self.configuration = configuration
    timeouts = TimeoutsInMilliseconds(configuration)
    self.hosts = hosts
    crossOrigin = CrossOrigin(origins: configuration.corsOrigins)
    trustedProxies = TrustedProxies(configuration.trustedProxies)
    trustsAllClients = configuration.keyJudge == nil
    self.requestBudget = requestBudget
    self.answerBudget = answerBudget
    self.logger = logger
    self.handler = handler
  }
}

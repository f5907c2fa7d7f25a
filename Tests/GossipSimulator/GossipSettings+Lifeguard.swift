import Gossip

extension GossipSettings {
  /// These settings with the Lifeguard extensions disabled, for measuring their benefit.
  package var withoutLifeguard: GossipSettings {
    var settings = self
    settings.maximumHealthScore = 0
    settings.suspicionMaximumMultiplier = 1
    settings.usesBuddySystem = false
    return settings
  }
}

import Gossip

extension NodeName {
  /// This name as the membership layer's type.
  public var member: MemberName { MemberName(rawValue) }
}

extension MemberName {
  package var nodeName: NodeName { NodeName(trusted: rawValue) }
}

extension Member {
  package var nodeName: NodeName { name.nodeName }
}

// Programs that import `Cluster` also see the encodings and calls that its links carry.
@_exported import Wire

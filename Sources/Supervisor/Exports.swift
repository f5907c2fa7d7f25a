// The layers of a node under one name, for the API and the commands.
@_exported import Scheduling

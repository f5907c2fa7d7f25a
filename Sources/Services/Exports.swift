@_exported import Placement

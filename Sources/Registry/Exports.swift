@_exported import Hosting

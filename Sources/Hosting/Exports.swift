@_exported import Services

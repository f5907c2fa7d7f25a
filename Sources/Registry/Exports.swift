@_exported import Health

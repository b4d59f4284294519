// Nearly every suite here runs on `simulationThreads`.

@_exported import TestHelpers

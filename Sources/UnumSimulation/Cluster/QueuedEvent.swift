internal import UnumCore

/// An event in a simulated cluster's queue.
enum QueuedEvent {
  case datagram(Packet, to: Address)
  /// A busy host gets round to reading a datagram.
  case read(Packet, host: Int, process: Int)
  /// A notify over HTTP arrives at this address.
  case post(Stamp, Provenance, by: Int, to: Address)
  /// An event for one process. It is dropped if the host has started another process meanwhile.
  case event(Event, host: Int, process: Int)
  /// A process's stamp has reached the disk.
  case synced(Stamp, host: Int, process: Int)
  /// A core of this processor can take the next process.
  case coreIsFree(FaultID)
  case action(Action)
  /// The next datagram of a flood.
  case flood(FaultID)
}

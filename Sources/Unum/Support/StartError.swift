// Why a node could not start, in one line: what failed, at which address, and what to change.

import NIOCore
package import UnumCore

/// A failed start, for a reason that only shows on the actual machine.
package enum StartError: Error, Equatable, CustomStringConvertible {
  /// A socket of a node.
  package enum Socket: Equatable, Sendable {
    case datagrams, http

    var option: String {
      switch self {
      case .datagrams: "--bind (BIND_ADDR)"
      case .http: "--http (HTTP_ADDR)"
      }
    }

    var name: String {
      switch self {
      case .datagrams: "UDP"
      case .http: "HTTP"
      }
    }
  }

  /// Another process has the port.
  case portInUse(Socket, Address)
  /// The system refuses the address for another reason, given in words.
  case cannotBind(Socket, Address, reason: String)
  /// The datagram socket is bound, but there is no way to send from it.
  case cannotSend(Address)
  /// Nobody could reach a node that advertises this address.
  case notReachable(Address)
  /// The datagram socket at `bound` cannot send to addresses of the family of `advertised`.
  case otherFamily(advertised: Address, bound: Address)
  /// This interface or network has no address that a socket at `bound` could advertise. The machine has `others`.
  case nothingToAdvertise(in: String, bound: Address, others: [String])
  /// The name to advertise is no interface, and gives no address, for a reason in words.
  case unknownName(String, reason: String)
  /// The process may open so few files that it could not even start its loops.
  case tooFewFiles(allowed: Int)

  package var description: String {
    switch self {
    case .portInUse(let socket, let address):
      "\(socket.name) address \(address) is in use by another process; stop it or choose another with \(socket.option)"
    case .cannotBind(let socket, let address, let reason):
      "\(socket.name) address \(address) cannot be used: \(reason); choose another with \(socket.option)"
    case .cannotSend(let address):
      "nothing can be sent from UDP address \(address), though it is bound; this is a bug in this build of Unum, please "
        + "report it"
    case .notReachable(let address):
      "no peer could reach a node at the advertised address \(address); choose another with \(StartError.advertise)"
    case .otherFamily(let advertised, let bound):
      "advertised address \(advertised) and bound address \(bound) are of different families; choose another with "
        + "\(StartError.advertise) or \(Socket.datagrams.option)"
    case .nothingToAdvertise(let place, let bound, let others):
      "\(place) has no address of this machine that a node bound to \(bound) can advertise (the machine has "
        + "\(others.isEmpty ? "none" : others.joined(separator: ", "))); change \(StartError.advertise) or "
        + Socket.datagrams.option
    case .unknownName(let name, let reason):
      "\(name) is neither an interface with an address nor a host name that can be advertised (\(reason)); choose "
        + "another with \(StartError.advertise)"
    case .tooFewFiles(let allowed):
      "this process may open \(allowed) files, and a node needs at least \(StartError.leastOpenFiles); raise the limit "
        + "(ulimit -n, or LimitNOFILE= of a systemd unit)"
    }
  }

  /// The limit of open files below which a node does not start. Its sockets, loops, log and look-ups take some twenty,
  /// and clients take the rest. With a dozen the event loops trap, and with a few more, sockets fail in misleading
  /// ways.
  package static let leastOpenFiles = 64

  private static let advertise = "--advertise (ADVERTISE_ADDR)"

  /// Runs code that binds a socket, and turns its failure into a `StartError`.
  static func catching<Bound: Sendable>(
    _ socket: Socket, _ address: Address, _ bind: () async throws -> Bound
  ) async throws -> Bound {
    do {
      return try await bind()
    } catch let error as IOError where error.errnoCode == SystemError.addressInUse.number {
      throw StartError.portInUse(socket, address)
    } catch let error as IOError {
      throw StartError.cannotBind(socket, address, reason: SystemError(error.errnoCode).words)
    }
  }
}

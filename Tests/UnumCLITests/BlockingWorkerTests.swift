// Work that hangs holds up neither its caller nor more than one thread.

import Dispatch
import TestHelpers
import Testing
import UnumSystem

@Suite(.timeLimit(.minutes(20))) struct BlockingWorkerTests {
  private let worker = BlockingWorker()
  private let release = DispatchSemaphore(value: 0)

  private func hang() -> Int {
    release.wait()
    return 1
  }

  @Test func `after a timeout the worker refuses work until the hung work has ended`() async throws {
    let hung = await worker.run(within: .milliseconds(1)) { hang() }
    let refused = await worker.run(within: .longerThanAnyTest) { 2 }
    #expect(hung == nil)
    #expect(refused == nil)

    release.signal()
    let next: Int = try await waitFor("a result") { await worker.run(within: .longerThanAnyTest) { 3 } }
    #expect(next == 3)
  }

  @Test func `a cancelled task does not wait for hung work`() async {
    await withTaskGroup(of: Int?.self) { tasks in
      tasks.addTask { await worker.run(within: .longerThanAnyTest) { hang() } }
      tasks.cancelAll()
      for await result in tasks { #expect(result == nil) }
    }
    release.signal()
  }
}

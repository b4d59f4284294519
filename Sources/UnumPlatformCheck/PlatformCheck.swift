// Ends a build of the program with one error, on systems where it cannot work.
//
// This is a target of its own and has no dependencies, so it fails early. In the program's target, the error would come
// after all libraries are built, among a dozen others about missing modules.

#if !os(Linux)
  #error("The program unum builds only on Linux. Run it with Docker: see 'In containers' in README.md.")
#endif

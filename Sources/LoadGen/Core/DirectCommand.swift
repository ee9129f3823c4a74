// The interface between LoadGen's entry point and the commands that don't run the suite.

/// A command that does all of its work itself.
package protocol DirectCommand {
    /// Called on the main thread, before any other thread is started.
    /// - Parameter arguments: the command line, for a debug build that starts the release build in its place.
    func execute(_ arguments: [String]) throws(LoadGenError) -> ExitStatus
}

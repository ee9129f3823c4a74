// The files that the programs carry inside them. A module that imports CEmbeddedFiles is compiled again when one of
// them changes, so no other module may.
import CEmbeddedFiles

// Unsafe: the pointers lead to constants, which live as long as the process.
package enum EmbeddedFiles {
    package static var consoleHTML: String { String(cString: embeddedConsoleHTML) }
    package static var consoleCSS: String { String(cString: embeddedConsoleCSS) }
    package static var consoleScript: String { String(cString: embeddedConsoleScript) }
    /// The source of the library that shifts a process's clock.
    package static var clockShift: String { String(cString: embeddedClockShift) }
    /// The compiled .proto files.
    package static var descriptors: [UInt8] {
        Array(UnsafeBufferPointer(start: embeddedDescriptors, count: embeddedDescriptorsCount))
    }
}

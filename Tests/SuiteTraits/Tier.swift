// How much the seeded tests try.
import Foundation

/// Whether the release check runs the tests. Seeded tests then try more seeds and longer runs.
package let isLongTier = ProcessInfo.processInfo.environment["TEST_TIER"] == "long"

// Feeds damaged golden files to the parsers in this process, and reports any crash or hang. The damage comes from a
// seed and usually has valid checksums, so it reaches the code that trusts them. Any thrown error is acceptable.
//
//     ParserFuzz [--parser NAME] [--seconds N] [--seed N] [--input N] [--fixtures FOLDER]
//
// Without `--parser` all parsers run, each for `--seconds`. `--input` repeats the one input that a failure printed.
import Glibc

do {
    let options = try FuzzOptions(CommandLine.arguments.dropFirst())
    Watch.install()
    for target in try options.targets() { options.run(target) }
} catch {
    print(error)
    exit(1)
}

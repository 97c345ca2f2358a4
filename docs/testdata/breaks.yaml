# The intended breaks of the last release's documented programs. TestTheLastReleasesProgramsWork makes these
# edits, in order, to that release's pages and examples, and then runs them. Remove all entries when
# testrun.LastRelease moves on. An entry looks like this:
#
#   - step: Delete `--edition 2` from your commands.
#     edits:
#       - files: ["*.md", "examples/ledger/*/*.go"]
#         find: ' --edition 2\b'
#         replace: ''
#
# step     is quoted from "Do this" in the first section of CHANGELOG.md. Line breaks don't matter.
# files    are patterns of path.Match. One without a slash matches a file's name in any folder.
# find     is a regular expression. Each edit must change something.
# replace  may use the groups of find, as ${1}.
#
# The README and the tutorial run the program that the page shows, so an edit of that program names the page, too.
[]

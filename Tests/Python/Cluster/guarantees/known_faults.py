"""The product's known faults. A plan passes with their violations, and prints them. Delete a row with its fault."""

import re

# What is wrong, a pattern for the plans in which it shows, and one for its violations.
KNOWN_FAULTS = (
    (
        "A service that has left a full node is placed again, and may restart, whenever a node arrives",
        r"[/,+](join|store-move|full-restart|rolling-restart|lost-disk|restore)\b|outage(@owner)?\+long-absence",
        r"every_rerun_has_its_own_excuse: service:licensed ",
    ),
)


def explanation(plan, violation):
    found = (text for text, plans, words in KNOWN_FAULTS if re.search(plans, str(plan)) and re.match(words, violation))
    return next(found, None)

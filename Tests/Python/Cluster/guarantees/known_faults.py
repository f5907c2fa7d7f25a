"""The product's known faults. A plan passes with their violations, and prints them. Delete a row with its fault."""

import re

# What is wrong, a pattern for the plans in which it shows, and one for its violations.
KNOWN_FAULTS = ()


def explanation(plan, violation):
    found = (text for text, plans, words in KNOWN_FAULTS if re.search(plans, str(plan)) and re.match(words, violation))
    return next(found, None)

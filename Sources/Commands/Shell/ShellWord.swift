import Shell

/// Quotes text as one word of a shell command, unless it needs no quotes.
func shellWord(_ text: String) -> String {
  !text.isEmpty && text.allSatisfy(isWordCharacter) ? text : shellQuoted(text)
}

/// Whether a character needs no quotes within a word, in a shell or in YAML.
func isWordCharacter(_ character: Character) -> Bool {
  character.isASCII && (character.isLetter || character.isNumber || "_-./".contains(character))
}

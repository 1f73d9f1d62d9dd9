"""Values as text: formats, encodings, times and wording."""

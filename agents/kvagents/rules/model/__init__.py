"""What the rules know and remember: their inputs, and the state of each rule. Pure."""

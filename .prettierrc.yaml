printWidth: 120
quoteProps: preserve

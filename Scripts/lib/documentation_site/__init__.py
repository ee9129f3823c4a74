"""Turns the Markdown documents into the pages of the site that Scripts/docs builds."""

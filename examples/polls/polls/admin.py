"""Questions are edited together with their choices."""

from django.contrib import admin

from polls.models import Choice, Question


class Choices(admin.TabularInline):
    model = Choice
    readonly_fields = ["votes"]


@admin.register(Question)
class Questions(admin.ModelAdmin):
    inlines = [Choices]
    list_display = ["text", "published"]
    list_filter = ["published"]
    search_fields = ["text"]
